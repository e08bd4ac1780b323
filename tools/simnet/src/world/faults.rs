//! The methods that start nodes and inject faults.

use std::mem;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::{State, World};
use crate::network::Link;
use crate::process::{Input, NodeId, Process};

/// A clock with this drift, in parts per million, almost stands still.
const MIN_DRIFT: i32 = -999_999;

impl<P: Process> World<P> {
    /// Starts or restarts a node from the contents of its disk.
    ///
    /// # Panics
    ///
    /// If the node is not down.
    pub fn start(&mut self, id: NodeId) {
        assert!(self.node(id).is_none(), "node {id} has already been started");
        // `get_mut` would borrow all of `self`, including `boot`.
        let node = self.nodes.get_mut(&id).expect("the node was found above");
        let process = (self.boot)(id, &node.disk.durable);
        node.state = State::Running(process);
        node.incarnation += 1;
        node.next_timer = None;
        node.last_write = 0;
        self.counts.starts += 1;
        self.deliver(id, Input::Start);
    }

    /// Starts all nodes that are down, in the order of their IDs.
    pub fn start_all(&mut self) {
        let down: Vec<NodeId> = self.ids().filter(|&id| self.node(id).is_none()).collect();
        for id in down {
            self.start(id);
        }
    }

    /// Cuts a node's power. It loses its memory, and keeps a random prefix of its pending writes.
    pub fn crash(&mut self, id: NodeId) {
        if self.node(id).is_none() {
            return;
        }
        // `get_mut` would borrow all of `self`, including the generator.
        let node = self.nodes.get_mut(&id).expect("the node was found above");
        node.state = State::Down;
        node.incarnation += 1;
        let lost = node.disk.crash(&mut self.disk_rng);
        self.counts.crashes += 1;
        self.counts.lost_writes += lost as u64;
        self.log(format_args!("{id} crashes, and loses {lost} writes"));
    }

    /// Pauses a running node, as `SIGSTOP` or a long garbage collection does. Its clock keeps running.
    pub fn pause(&mut self, id: NodeId) {
        let node = self.get_mut(id);
        match mem::replace(&mut node.state, State::Down) {
            State::Running(process) => {
                node.state = State::Paused(process, Vec::new());
                self.counts.pauses += 1;
                self.log(format_args!("{id} is paused"));
            }
            unchanged => node.state = unchanged,
        }
    }

    /// Resumes a paused node, and delivers the inputs that have arrived in the meantime.
    pub fn resume(&mut self, id: NodeId) {
        let node = self.get_mut(id);
        match mem::replace(&mut node.state, State::Down) {
            State::Paused(process, queued) => {
                node.state = State::Running(process);
                self.log(format_args!("{id} is resumed"));
                for input in queued {
                    self.deliver(id, input);
                }
                self.schedule_timer(id);
            }
            unchanged => node.state = unchanged,
        }
    }

    /// Drops all messages from `from` to `to`, including those in flight, until [`heal`](Self::heal).
    pub fn cut_one_way(&mut self, from: NodeId, to: NodeId) {
        if self.network.is_cut(from, to) {
            return;
        }
        self.network.cut(from, to);
        self.counts.cuts += 1;
        self.log(format_args!("{from} to {to} is cut"));
    }

    /// Cuts the link between two nodes in both directions.
    pub fn cut(&mut self, one: NodeId, other: NodeId) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    /// Cuts all links between the nodes in `group` and the other nodes.
    pub fn partition(&mut self, group: &[NodeId]) {
        let others: Vec<NodeId> = self.ids().filter(|id| !group.contains(id)).collect();
        for &member in group {
            for &other in &others {
                self.cut(member, other);
            }
        }
    }

    /// Restores all links that are cut.
    pub fn heal(&mut self) {
        self.network.heal();
        self.log(format_args!("all cuts are healed"));
    }

    /// Sets the quality of all links, including those that were set individually.
    pub fn set_links(&mut self, link: Link) {
        self.log(format_args!("all links change to {link:?}"));
        self.network.set_all(link);
    }

    /// Sets the quality of one link, in one direction.
    pub fn set_link(&mut self, from: NodeId, to: NodeId, link: Link) {
        self.log(format_args!("{from} to {to} changes to {link:?}"));
        self.network.set(from, to, link);
    }

    /// Sets how long a node's disk takes for one write. Each write also waits for the earlier ones.
    pub fn set_disk(&mut self, id: NodeId, delay: RangeInclusive<Duration>) {
        self.log(format_args!("a write of {id} takes {delay:?}"));
        self.get_mut(id).disk.delay = delay;
    }

    /// Makes a node's clock run `ppm` parts per million too fast, or too slow if that is negative.
    ///
    /// The clock never stops or runs backwards, however low `ppm` is.
    pub fn set_drift(&mut self, id: NodeId, ppm: i32) {
        let now = self.now;
        self.get_mut(id).clock.set_drift(now, ppm.max(MIN_DRIFT));
        self.log(format_args!("the clock of {id} drifts by {ppm} ppm"));
        self.schedule_timer(id);
    }

    /// Ends all faults: links, disks and clock rates return to normal, and every node runs.
    pub fn end_faults(&mut self) {
        self.heal();
        self.set_links(Link::default());
        let ids: Vec<NodeId> = self.ids().collect();
        for id in ids {
            self.set_disk(id, Duration::ZERO..=Duration::ZERO);
            self.set_drift(id, 0);
            self.resume(id);
        }
        self.start_all();
    }
}
