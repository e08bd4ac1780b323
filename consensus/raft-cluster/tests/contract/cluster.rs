//! Nodes whose messages and disks are as fast as the test wants, and no faster: nothing happens by
//! itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use raft_cluster::log::{Entry, Payload};
use raft_cluster::message::{Context, Reply, Request};
use raft_cluster::rules::Core;
use raft_cluster::{Config, Index, NodeId, Save, Stored};

/// A node, and what a runtime keeps for it.
pub(crate) struct Node {
    pub(crate) core: Core,
    pub(crate) disk: Stored,
    /// Saves that are not safe yet.
    pub(crate) saves: VecDeque<Save>,
    /// What the state machine was given, in order, and how far it is.
    pub(crate) applied: Vec<Entry>,
    pub(crate) done: Index,
    /// Replies that wait for a save.
    held: Vec<(u64, Mail)>,
}

/// A message on its way.
#[derive(Debug, Clone)]
pub(crate) enum Mail {
    Request { from: NodeId, to: NodeId, context: Context, request: Request },
    Reply { from: NodeId, to: NodeId, context: Context, reply: Reply },
}

pub(crate) struct Cluster {
    pub(crate) now: Duration,
    pub(crate) nodes: BTreeMap<NodeId, Node>,
    /// In the order in which it was sent.
    pub(crate) mail: VecDeque<Mail>,
    /// Nothing passes from the one to the other.
    pub(crate) cut: BTreeSet<(NodeId, NodeId)>,
    pub(crate) requests: u64,
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) fn command(text: &str) -> Arc<[u8]> {
    Arc::from(text.as_bytes())
}

impl Cluster {
    /// Nodes 1 to `count`, connected, with nothing on their disks.
    pub(crate) fn new(count: NodeId) -> Self {
        Self::with(count, |config| config)
    }

    pub(crate) fn with(count: NodeId, change: impl Fn(Config) -> Config) -> Self {
        let mut cluster = Self {
            now: Duration::ZERO,
            nodes: BTreeMap::new(),
            mail: VecDeque::new(),
            cut: BTreeSet::new(),
            requests: 0,
        };
        for id in 1..=count {
            let config = Config::new(id, 1..=count).expect("the list is good");
            cluster.start(change(config), Stored::default());
        }
        cluster
    }

    /// Starts a node with what its disk holds.
    pub(crate) fn start(&mut self, config: Config, disk: Stored) {
        let id = config.id();
        let core = Core::new(config, disk.clone(), self.now).expect("the disk is good");
        let (saves, applied, held) = <_>::default();
        self.nodes.insert(id, Node { core, disk, saves, applied, done: 0, held });
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("there is such a node")
    }

    pub(crate) fn core(&mut self, id: NodeId) -> &mut Core {
        &mut self.node(id).core
    }

    /// Nothing passes between this node and all others any more.
    pub(crate) fn isolate(&mut self, id: NodeId) {
        for other in self.nodes.keys().filter(|other| **other != id) {
            self.cut.extend([(id, *other), (*other, id)]);
        }
    }

    pub(crate) fn heal(&mut self) {
        self.cut.clear();
    }

    /// Collects what nodes want to say. Says whether there was anything.
    pub(crate) fn collect(&mut self) -> bool {
        let (now, before) = (self.now, self.mail.len());
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        for &from in &ids {
            let node = self.nodes.get_mut(&from).expect("it is listed");
            let replies = node.held.extract_if(.., |(save, _)| node.core.is_saved(*save));
            self.mail.extend(replies.map(|(_, reply)| reply));
            for to in node.core.peers() {
                while let Some((context, request)) = node.core.next_for(now, to) {
                    self.requests += 1;
                    self.mail.push_back(Mail::Request { from, to, context, request });
                }
            }
        }
        self.mail.len() > before
    }

    /// Delivers the oldest message. Says whether there was one.
    pub(crate) fn deliver(&mut self) -> bool {
        let Some(mail) = self.mail.pop_front() else { return false };
        let (Mail::Request { from, to, .. } | Mail::Reply { from, to, .. }) = mail;
        if !self.cut.contains(&(from, to)) && self.nodes.contains_key(&to) {
            let (now, node) = (self.now, self.node(to));
            match mail {
                Mail::Request { context, request, .. } => {
                    let reply = node.core.handle(now, from, request);
                    let (reply, save) = reply.expect("no honest node contradicts another");
                    node.held.push((save, Mail::Reply { from: to, to: from, context, reply }));
                }
                Mail::Reply { context, reply, .. } => node.core.on_reply(now, from, context, reply),
            }
        }
        true
    }

    /// Writes all that nodes want written, and applies what they may apply.
    pub(crate) fn write(&mut self) -> bool {
        let now = self.now;
        // Each of them, and not only the first that has something to write.
        let wrote: Vec<_> = self.nodes.values_mut().map(|node| node.write(now)).collect();
        wrote.contains(&true)
    }

    /// Until nothing is left to do at this moment.
    pub(crate) fn settle(&mut self) {
        while self.write() || self.collect() || self.deliver() {}
    }

    /// Lets time pass, a millisecond after the other.
    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        self.settle();
        while self.now < end {
            self.now += ms(1);
            let now = self.now;
            self.nodes.values_mut().for_each(|node| node.core.tick(now));
            self.settle();
        }
    }

    /// Makes a node lead, by waiting on it alone.
    pub(crate) fn elect(&mut self, id: NodeId) {
        self.settle();
        self.now += ms(10_000);
        let now = self.now;
        self.core(id).tick(now);
        self.settle();
        assert!(self.core(id).is_leader(), "node {id} does not lead");
    }
}

impl Node {
    /// Does what the disk and the state machine have to do.
    pub(crate) fn write(&mut self, now: Duration) -> bool {
        let mut any = self.take();
        while self.save(now) {
            any = true;
        }
        any | self.apply()
    }

    /// Takes what wants to be written.
    pub(crate) fn take(&mut self) -> bool {
        let before = self.saves.len();
        self.saves.extend(std::iter::from_fn(|| self.core.take_unsaved()));
        self.saves.len() > before
    }

    /// The oldest save becomes safe.
    pub(crate) fn save(&mut self, now: Duration) -> bool {
        let Some(save) = self.saves.pop_front() else { return false };
        let seq = save.seq;
        self.disk.apply(save);
        self.core.saved(now, seq);
        true
    }

    /// The state machine does what it may do.
    pub(crate) fn apply(&mut self) -> bool {
        let next = self.core.committed(self.done, usize::MAX);
        let is_more = next.last() > self.done;
        self.done = next.last();
        self.applied.extend(next.entries);
        is_more
    }

    /// The commands that were applied, as text.
    pub(crate) fn commands(&self) -> Vec<String> {
        let commands = self.applied.iter().filter_map(|entry| match &entry.payload {
            Payload::Command(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
            Payload::Empty | Payload::Membership(_) => None,
        });
        commands.collect()
    }
}
