//! A minimal node, which records its inputs and is otherwise controlled by the test.

use std::time::Duration;

use simnet::{Input, NodeId, Outbox, Process, World};

/// A node that records its inputs. All times are those of the peer's own clock.
#[derive(Debug, Default)]
pub(crate) struct Peer {
    pub(crate) received: Vec<Arrival>,
    /// The times at which its timer fired.
    pub(crate) timers: Vec<Duration>,
    /// The numbers of the writes that were confirmed.
    pub(crate) saved: Vec<u64>,
    deadline: Option<Duration>,
    /// Unless this is empty, the peer writes to its disk and sends to these nodes every 20 ms.
    recipients: Vec<NodeId>,
}

/// A message, and when it was received.
#[derive(Debug)]
pub(crate) struct Arrival {
    pub(crate) time: Duration,
    pub(crate) message: u64,
}

impl Peer {
    fn broadcast(&mut self, now: Duration, out: &mut Outbox<Self>) {
        if self.recipients.is_empty() {
            return;
        }
        for &recipient in &self.recipients {
            out.send(recipient, 0);
        }
        out.save(0);
        self.deadline = Some(now + ms(20));
    }
}

impl Process for Peer {
    type Message = u64;
    type Write = u64;
    type Disk = Vec<u64>;

    fn persist(disk: &mut Vec<u64>, write: u64) {
        disk.push(write);
    }

    fn handle(&mut self, now: Duration, input: Input<u64>, out: &mut Outbox<Self>) {
        match input {
            Input::Start => self.broadcast(now, out),
            Input::Message { message, .. } => self.received.push(Arrival { time: now, message }),
            Input::Saved(write) => self.saved.push(write),
            Input::Timer => {
                self.timers.push(now);
                self.deadline = None;
                self.broadcast(now, out);
            }
        }
    }

    fn deadline(&self) -> Option<Duration> {
        self.deadline
    }
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Starts peers 1 to `count`, which do nothing by themselves.
pub(crate) fn idle_world(seed: u64, count: u64) -> World<Peer> {
    let mut world = World::new(seed, 1..=count, |_, _| Peer::default());
    world.start_all();
    world
}

/// Starts five peers that keep sending messages to each other.
pub(crate) fn busy_world(seed: u64) -> World<Peer> {
    let boot = |id, _: &_| Peer {
        recipients: (1..=5).filter(|other| *other != id).collect(),
        ..Peer::default()
    };
    let mut world = World::new(seed, 1..=5, boot);
    world.start_all();
    world
}

pub(crate) fn send(world: &mut World<Peer>, from: NodeId, to: NodeId, message: u64) {
    world.call(from, |_, _, out| out.send(to, message)).expect("the node is running");
}

pub(crate) fn save(world: &mut World<Peer>, node: NodeId, value: u64) {
    world.call(node, |_, _, out| out.save(value)).expect("the node is running");
}

pub(crate) fn set_deadline(world: &mut World<Peer>, node: NodeId, deadline: Duration) {
    world.call(node, |peer, _, _| peer.deadline = Some(deadline)).expect("the node is running");
}

/// Returns the messages that a node has received, sorted by value.
pub(crate) fn received(world: &World<Peer>, node: NodeId) -> Vec<u64> {
    let peer = world.node(node).expect("the node is not down");
    let mut messages: Vec<u64> = peer.received.iter().map(|arrival| arrival.message).collect();
    messages.sort_unstable();
    messages
}
