//! A helper that lets a test drive one Raft state machine (`figure2::Node`) by hand.
//!
//! The test delivers each message and each tick, and gets back what the node sends in response.
//! Commands do not matter to these tests, so a log is written as the terms of its entries.

use fastrand::Rng;
use raft::figure2::{Body, Entry, EntryId, Index, Message, Node, NodeId, Role, StateChange, Term};

/// A node and its disk.
pub(crate) struct Server {
    pub(crate) node: Node<u32>,
    id: NodeId,
    cluster: Vec<NodeId>,
    disk: Vec<StateChange<u32>>,
}

impl Server {
    /// Creates node `id` of the cluster `1..=size`, whose log has one entry for each of `terms`.
    pub(crate) fn new(id: NodeId, size: NodeId, terms: &[Term]) -> Self {
        let disk = vec![StateChange {
            current_term: terms.last().copied().unwrap_or(0),
            voted_for: None,
            kept_entries: 0,
            new_entries: entries(terms),
        }];
        let cluster: Vec<_> = (1..=size).collect();
        let node = Node::new(id, &cluster, disk.clone(), Rng::with_seed(id));
        Self { node, id, cluster, disk }
    }

    /// Simulates a crash: the node keeps only what is on its disk.
    pub(crate) fn restart(&mut self) {
        self.node = Node::new(self.id, &self.cluster, self.disk.clone(), Rng::with_seed(self.id));
    }

    /// Saves the persistent state and returns the outgoing messages.
    pub(crate) fn flush(&mut self) -> Vec<Message<u32>> {
        let output = self.node.take_output();
        self.disk.extend(output.change);
        output.messages
    }

    /// Advances time by one heartbeat interval, and returns the outgoing messages.
    pub(crate) fn tick(&mut self) -> Vec<Message<u32>> {
        self.node.tick();
        self.flush()
    }

    /// Delivers a message and returns the replies.
    pub(crate) fn receive(&mut self, from: NodeId, term: Term, body: Body<u32>) -> Vec<Body<u32>> {
        self.node.receive(Message { from, to: self.id, term, body });
        self.flush().into_iter().map(|message| message.body).collect()
    }

    /// Lets the election timer expire, and returns the new term.
    pub(crate) fn start_election(&mut self) -> Term {
        for _ in 0..self.node.ticks_until_election().unwrap() {
            self.tick();
        }
        self.disk.last().unwrap().current_term
    }

    /// Makes this node the leader with the votes of `voters`, and returns its term.
    pub(crate) fn win_election(&mut self, voters: impl IntoIterator<Item = NodeId>) -> Term {
        let term = self.start_election();
        for voter in voters {
            self.receive(voter, term, Body::VoteGranted);
        }
        assert!(self.is_leader());
        term
    }

    pub(crate) fn is_leader(&self) -> bool {
        matches!(self.node.role(), Role::Leader { .. })
    }

    /// Returns the term of each entry on the disk.
    pub(crate) fn saved_log(&self) -> Vec<Term> {
        let mut log = Vec::new();
        for change in &self.disk {
            log.truncate(change.kept_entries);
            log.extend(change.new_entries.iter().map(|entry| entry.term));
        }
        log
    }
}

/// Where an empty log ends.
pub(crate) const START: EntryId = EntryId { term: 0, index: 0 };

pub(crate) fn request_vote(last_log: EntryId) -> Body<u32> {
    Body::RequestVote { last_log }
}

/// Builds an `AppendEntries` request with one entry for each of `terms`.
pub(crate) fn append(prev_log: EntryId, terms: &[Term], leader_commit: Index) -> Body<u32> {
    Body::AppendEntries { prev_log, entries: entries(terms), leader_commit }
}

pub(crate) fn accepted(match_index: Index) -> Body<u32> {
    Body::AppendAccepted { match_index }
}

fn entries(terms: &[Term]) -> Vec<Entry<u32>> {
    terms.iter().map(|&term| Entry { term, command: 0 }).collect()
}
