//! A cluster of Raft cores that the test advances step by step. Nothing happens by itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use raft_cluster::log::{Entry, Payload};
use raft_cluster::message::{Context, Reply, Request};
use raft_cluster::rules::Core;
use raft_cluster::{Config, Index, NodeId, Stored};

use crate::test_node::ms;

const LONGER_THAN_ANY_TIMEOUT: Duration = ms(10_000);

/// A core with its disk and its state machine.
pub(crate) struct Node {
    pub(crate) core: Core,
    pub(crate) disk: Stored,
    /// The last entry that the state machine has applied.
    pub(crate) applied: Index,
    applied_entries: Vec<Entry>,
    held_replies: Vec<HeldReply>,
}

/// A reply that may only be sent once the save with this number is durable.
struct HeldReply {
    save: u64,
    message: Message,
}

#[derive(Debug, Clone)]
pub(crate) enum Message {
    Request { from: NodeId, to: NodeId, context: Context, request: Request },
    Reply { from: NodeId, to: NodeId, context: Context, reply: Reply },
}

#[derive(Default)]
pub(crate) struct Cluster {
    pub(crate) now: Duration,
    pub(crate) nodes: BTreeMap<NodeId, Node>,
    /// The messages that have been sent but not delivered, oldest first.
    pub(crate) in_flight: VecDeque<Message>,
    /// The number of requests that have been sent.
    pub(crate) requests: u64,
    /// Messages from or to these nodes are dropped.
    isolated: BTreeSet<NodeId>,
}

impl Cluster {
    /// Starts nodes 1 to `count` with empty disks.
    pub(crate) fn new(count: NodeId) -> Self {
        Self::with_config(count, |_| {})
    }

    pub(crate) fn with_config(count: NodeId, configure: impl Fn(&mut Config)) -> Self {
        let mut cluster = Self::default();
        for id in 1..=count {
            let mut config = Config::new(id, 1..=count).unwrap();
            configure(&mut config);
            cluster.start(config, Stored::default());
        }
        cluster
    }

    /// Returns three nodes, of which node 1 has been the leader for 100 ms.
    pub(crate) fn led_by_node_1() -> Self {
        let mut cluster = Self::new(3);
        cluster.elect(1);
        cluster.run(ms(100));
        cluster
    }

    /// Starts a node from a disk. It replaces a running node with the same ID.
    pub(crate) fn start(&mut self, config: Config, disk: Stored) {
        let core = Core::new(config, disk.clone(), self.now).unwrap();
        let node =
            Node { core, disk, applied: 0, applied_entries: Vec::new(), held_replies: Vec::new() };
        self.nodes.insert(node.core.id(), node);
    }

    pub(crate) fn core(&mut self, id: NodeId) -> &mut Core {
        &mut self.nodes.get_mut(&id).unwrap().core
    }

    /// Returns the nodes that believe that they are the leader.
    pub(crate) fn leaders(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.core.is_leader()).map(|(id, _)| *id).collect()
    }

    pub(crate) fn isolate(&mut self, id: NodeId) {
        self.isolated.insert(id);
    }

    pub(crate) fn heal(&mut self) {
        self.isolated.clear();
    }

    /// Sends all requests and replies that are ready.
    pub(crate) fn send_all(&mut self) {
        for (&from, node) in &mut self.nodes {
            let ready = node.held_replies.extract_if(.., |held| node.core.is_saved(held.save));
            self.in_flight.extend(ready.map(|held| held.message));
            for to in node.core.peers() {
                while let Some((context, request)) = node.core.next_for(self.now, to) {
                    self.requests += 1;
                    self.in_flight.push_back(Message::Request { from, to, context, request });
                }
            }
        }
    }

    /// Passes a message to its receiver, unless that is down or either end is isolated.
    pub(crate) fn deliver(&mut self, message: Message) {
        let (Message::Request { from, to, .. } | Message::Reply { from, to, .. }) = message;
        if self.isolated.contains(&from) || self.isolated.contains(&to) {
            return;
        }
        let Some(node) = self.nodes.get_mut(&to) else { return };
        match message {
            Message::Request { context, request, .. } => {
                let (reply, save) = node.core.handle(self.now, from, request).unwrap();
                let reply = Message::Reply { from: to, to: from, context, reply };
                node.held_replies.push(HeldReply { save, message: reply });
            }
            Message::Reply { context, reply, .. } => {
                node.core.on_reply(self.now, from, context, reply);
            }
        }
    }

    /// Completes the writes of all nodes, and applies their committed entries.
    pub(crate) fn flush(&mut self) {
        for node in self.nodes.values_mut() {
            node.flush(self.now);
        }
    }

    /// Runs without advancing the clock, until there is nothing left to do.
    pub(crate) fn settle(&mut self) {
        loop {
            self.flush();
            self.send_all();
            let Some(message) = self.in_flight.pop_front() else { return };
            self.deliver(message);
        }
    }

    /// Advances the clock in steps of one millisecond.
    pub(crate) fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        self.settle();
        while self.now < end {
            self.now += ms(1);
            for node in self.nodes.values_mut() {
                node.core.tick(self.now);
            }
            self.settle();
        }
    }

    /// Makes a node the leader, by firing only its election timer.
    pub(crate) fn elect(&mut self, id: NodeId) {
        self.settle();
        self.now += LONGER_THAN_ANY_TIMEOUT;
        let now = self.now;
        self.core(id).tick(now);
        self.settle();
        assert!(self.core(id).is_leader(), "node {id} was not elected");
    }
}

impl Node {
    /// Completes all writes, and applies the committed entries.
    pub(crate) fn flush(&mut self, now: Duration) {
        while let Some(save) = self.core.take_unsaved() {
            let seq = save.seq;
            self.disk.apply(save);
            self.core.saved(now, seq);
        }
        let committed = self.core.committed(self.applied, usize::MAX);
        self.applied = committed.last();
        self.applied_entries.extend(committed.entries);
    }

    /// Returns the commands that have been applied, as text.
    pub(crate) fn commands(&self) -> Vec<String> {
        let commands = self.applied_entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Command(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
            Payload::Empty | Payload::Membership(_) => None,
        });
        commands.collect()
    }
}
