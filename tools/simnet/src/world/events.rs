//! Delivers events to the nodes, and schedules the events that their responses cause.

use std::time::Duration;

use super::{State, World};
use crate::clock::{Micros, micros};
use crate::network::Delivery;
use crate::process::{Input, NodeId, Outbox, Process};

/// The number of inputs that are queued for a paused node. Further messages are dropped.
const PAUSED_QUEUE_CAPACITY: usize = 1024;

/// A timer that fires this many times at one instant is taken to be in an endless loop.
const MAX_TIMERS_PER_INSTANT: u32 = 1000;

pub(super) enum Event<P: Process> {
    /// A message reaches the end of its link.
    Arrival { from: NodeId, to: NodeId, message: P::Message },
    /// The node's deadline may have been reached.
    Timer { node: NodeId, incarnation: u64 },
    /// The node's oldest pending write becomes durable.
    Saved { node: NodeId, incarnation: u64, write: u64 },
}

impl<P: Process> World<P> {
    /// Calls a node's process directly, as a client on the same machine would, and carries out the
    /// messages and writes that this produces. Returns `None` if the node is down or paused.
    pub fn call<R>(
        &mut self,
        id: NodeId,
        action: impl FnOnce(&mut P, Duration, &mut Outbox<P>) -> R,
    ) -> Option<R> {
        let local_time = self.clock(id);
        let last_write = self.get(id).last_write;
        let mut out = Outbox { sends: Vec::new(), writes: Vec::new(), last_write };

        let node = self.get_mut(id);
        let State::Running(process) = &mut node.state else { return None };
        let result = action(process, local_time, &mut out);
        node.last_write = out.last_write;

        for (write, number) in out.writes.into_iter().zip(last_write + 1..) {
            self.start_write(id, number, write);
        }
        for (to, message) in out.sends {
            self.send(id, to, message);
        }
        self.schedule_timer(id);
        Some(result)
    }

    pub(super) fn process_event(&mut self, event: Event<P>) {
        match event {
            Event::Arrival { from, to, message } => self.on_arrival(from, to, message),
            Event::Timer { node, incarnation } | Event::Saved { node, incarnation, .. }
                if incarnation != self.get(node).incarnation => {}
            Event::Timer { node, .. } => self.on_timer(node),
            Event::Saved { node, write, .. } => self.on_saved(node, write),
        }
    }

    fn on_arrival(&mut self, from: NodeId, to: NodeId, message: P::Message) {
        if self.network.is_cut(from, to) {
            self.note_dropped_by_cut(from, to, &message);
            return;
        }
        match &mut self.get_mut(to).state {
            State::Running(_) => self.deliver(to, Input::Message { from, message }),
            State::Paused(_, queued) if queued.len() < PAUSED_QUEUE_CAPACITY => {
                queued.push(Input::Message { from, message });
            }
            State::Paused(..) => self.counts.overflowed += 1,
            State::Down => {
                self.counts.dropped_while_down += 1;
                self.log(format_args!("{to} is down: {message}"));
            }
        }
    }

    fn on_timer(&mut self, id: NodeId) {
        let now = self.now;
        let node = self.get_mut(id);
        node.next_timer.take_if(|time| *time <= now);

        // The timer of a paused node is scheduled again when the node is resumed.
        let State::Running(process) = &node.state else { return };
        let local_time = node.clock.local_time(now);
        let is_due = process.deadline().is_some_and(|deadline| micros(deadline) <= local_time);
        if !is_due {
            self.schedule_timer(id);
            return;
        }

        node.fired_count = if node.fired_at == now { node.fired_count + 1 } else { 1 };
        node.fired_at = now;
        assert!(
            node.fired_count < MAX_TIMERS_PER_INSTANT,
            "node {id} leaves its deadline in the past; move or clear it on `Input::Timer`"
        );
        self.deliver(id, Input::Timer);
    }

    fn on_saved(&mut self, id: NodeId, write: u64) {
        let node = self.get_mut(id);
        node.disk.complete_write();
        match &mut node.state {
            State::Paused(_, queued) => queued.push(Input::Saved(write)),
            _ => self.deliver(id, Input::Saved(write)),
        }
    }

    /// Passes an input to a running node.
    pub(super) fn deliver(&mut self, id: NodeId, input: Input<P::Message>) {
        match &input {
            Input::Start => self.log(format_args!("{id} starts")),
            Input::Message { from, message } => {
                self.counts.delivered += 1;
                self.log(format_args!("{id} receives from {from}: {message}"));
            }
            Input::Timer => {
                self.counts.timers += 1;
                self.log(format_args!("{id} reaches its deadline"));
            }
            Input::Saved(write) => self.log(format_args!("{id} has saved write {write}")),
        }
        self.call(id, |process, now, out| process.handle(now, input, out));
    }

    fn start_write(&mut self, id: NodeId, number: u64, write: P::Write) {
        self.counts.writes += 1;
        self.log(format_args!("{id} begins write {number}: {write}"));
        // `get_mut` would borrow all of `self`, including the generator.
        let node = self.nodes.get_mut(&id).expect("the node is running");
        let done_at = node.disk.write(self.now, write, &mut self.disk_rng);
        let event = Event::Saved { node: id, incarnation: node.incarnation, write: number };
        self.schedule(done_at, event);
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: P::Message) {
        assert!(self.nodes.contains_key(&to), "node {from} sends to {to}, which does not exist");
        self.counts.sent += 1;
        self.log(format_args!("{from} sends to {to}: {message}"));
        if self.network.is_cut(from, to) {
            self.note_dropped_by_cut(from, to, &message);
            return;
        }
        match self.network.route(self.now, from, to, &mut self.network_rng) {
            Delivery::Lost => {
                self.counts.lost += 1;
                self.log(format_args!("{from} to {to} is lost: {message}"));
            }
            Delivery::Once(time) => self.schedule(time, Event::Arrival { from, to, message }),
            Delivery::Twice(first, second) => {
                self.counts.duplicated += 1;
                self.schedule(first, Event::Arrival { from, to, message: message.clone() });
                self.schedule(second, Event::Arrival { from, to, message });
            }
        }
    }

    fn note_dropped_by_cut(&mut self, from: NodeId, to: NodeId, message: &P::Message) {
        self.counts.dropped_by_cut += 1;
        self.log(format_args!("{from} to {to} is cut: {message}"));
    }

    /// Schedules a check of the node's deadline, unless an earlier check is already scheduled.
    pub(super) fn schedule_timer(&mut self, id: NodeId) {
        let now = self.now;
        let node = self.get_mut(id);
        let State::Running(process) = &node.state else { return };
        let Some(deadline) = process.deadline() else { return };

        let time = node.clock.world_time(micros(deadline)).max(now);
        let is_never = time == Micros::MAX;
        if is_never || node.next_timer.is_some_and(|scheduled| scheduled <= time) {
            return;
        }
        node.next_timer = Some(time);
        let event = Event::Timer { node: id, incarnation: node.incarnation };
        self.schedule(time, event);
    }

    fn schedule(&mut self, time: Micros, event: Event<P>) {
        self.events_scheduled += 1;
        self.queue.insert((time, self.events_scheduled), event);
    }
}
