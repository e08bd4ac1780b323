//! A helper that lets a test drive one Raft state machine (`figure2::Node`) by hand.
//!
//! The test delivers each message and each tick, and gets back what the node sends in response.
//! Commands do not matter to these tests, so a log is written as the terms of its entries.

use fastrand::Rng;
use raft::figure2::{
    Body, ELECTION_TIMEOUT, Entry, EntryId, Index, Message, Node, NodeId, Role, StateChange, Term,
};

/// A node and its disk.
pub(crate) struct Server {
    pub(crate) node: Node<u32>,
    id: NodeId,
    cluster: Vec<NodeId>,
    disk: Vec<StateChange<u32>>,
    /// Every start uses this seed, so a run does not depend on how often the node has restarted.
    seed: u64,
}

impl Server {
    /// Creates node `id` of the cluster `1..=size`, whose log has one entry for each of `terms`.
    pub(crate) fn new(id: NodeId, size: NodeId, terms: &[Term]) -> Self {
        let mut server = Self::with_seed(id, size, id);
        // The entries come from a leader, so that only `restart` depends on persistence.
        if let Some(&term) = terms.last() {
            server.receive(id % size + 1, term, append(START, terms, 0));
        }
        server
    }

    /// Creates node `id` of the cluster `1..=size`, with an empty log.
    pub(crate) fn with_seed(id: NodeId, size: NodeId, seed: u64) -> Self {
        let cluster: Vec<_> = (1..=size).collect();
        let node = Node::new(id, &cluster, Vec::new(), Rng::with_seed(seed));
        Self { node, id, cluster, disk: Vec::new(), seed }
    }

    /// Simulates a crash: the node keeps only what is on its disk.
    pub(crate) fn restart(&mut self) {
        self.node = Node::new(self.id, &self.cluster, self.disk.clone(), Rng::with_seed(self.seed));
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

    /// Proposes a command, and lets a tick pass in case the leader only sends it then.
    pub(crate) fn propose(&mut self) {
        self.node.propose(1).expect("a leader accepts commands");
        self.tick();
    }

    /// Asks for the node's vote, and returns whether it is granted.
    pub(crate) fn votes_for(&mut self, candidate: NodeId, term: Term, last_log: EntryId) -> bool {
        self.receive(candidate, term, request_vote(last_log)).contains(&Body::VoteGranted)
    }

    /// Lets the election timer expire, and returns the new term.
    pub(crate) fn start_election(&mut self) -> Term {
        let term = self.node.current_term();
        for _ in 0..=ELECTION_TIMEOUT.end {
            self.tick();
            if self.node.current_term() != term {
                return self.node.current_term();
            }
        }
        panic!("the election timeout has passed, but the node has not started a new term");
    }

    /// Makes this node the leader with the votes of `voters`, and returns its term.
    pub(crate) fn win_election(&mut self, voters: impl IntoIterator<Item = NodeId>) -> Term {
        let term = self.start_election();
        for voter in voters {
            self.receive(voter, term, Body::VoteGranted);
        }
        assert!(self.is_leader(), "a majority has voted for the node, including itself");
        term
    }

    pub(crate) fn is_leader(&self) -> bool {
        matches!(self.node.role(), Role::Leader { .. })
    }

    /// Returns the term of each entry.
    pub(crate) fn log(&self) -> Vec<Term> {
        self.node.log().iter().map(|entry| entry.term).collect()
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
