//! A single Raft node for which the test plays all peers, the disk and the clock.
//!
//! Nothing happens by itself: the test delivers each request, completes each write and fires each
//! timer, so it can stop between any two steps. Logs are written as the terms of their entries, so
//! `disk(2, &[1, 2])` is a node in term 2 whose log has one entry of term 1 and one of term 2.

use std::iter;
use std::sync::Arc;
use std::time::Duration;

use raft_cluster::log::{Entry, Payload};
use raft_cluster::membership::Membership;
use raft_cluster::message::{
    Answer, AppendRequest, Asked, Ballot, Context, Reply, Request, VoteRequest,
};
use raft_cluster::rules::Core;
use raft_cluster::{Config, HardState, Index, NodeId, Position, Save, Snapshot, Stored, Term};

/// Node 1 of a cluster.
#[derive(Debug, Clone)]
pub(crate) struct TestNode {
    pub(crate) core: Core,
    pub(crate) disk: Stored,
    pub(crate) now: Duration,
    /// The last entry that its state machine has applied.
    pub(crate) applied: Index,
    config: Config,
    peers: Vec<NodeId>,
}

/// A reply that may only be sent once the save with this number is durable.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct HeldReply {
    reply: Reply,
    save: u64,
}

/// A request that the node has sent.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Sent {
    pub(crate) context: Context,
    pub(crate) request: Request,
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the position of the entry with this term and index.
pub(crate) const fn at(term: Term, index: Index) -> Position {
    Position { term, index }
}

pub(crate) fn command(text: &str) -> Arc<[u8]> {
    Arc::from(text.as_bytes())
}

/// Returns one entry for each of the terms.
fn entries(terms: &[Term]) -> Vec<Entry> {
    terms.iter().map(|&term| Entry { term, payload: Payload::Command(command("work")) }).collect()
}

/// Returns the disk of a node that is in `term`, and has one entry for each of `log_terms`.
pub(crate) fn disk(term: Term, log_terms: &[Term]) -> Stored {
    let hard_state = HardState { term, vote: None };
    Stored { hard_state, snapshot: None, entries: entries(log_terms), commit: 0 }
}

/// Returns a request that appends one entry for each of `terms` after `previous`.
pub(crate) fn append(term: Term, previous: Position, terms: &[Term], commit: Index) -> Request {
    Request::Append(AppendRequest { term, previous, entries: entries(terms), commit })
}

pub(crate) fn heartbeat(term: Term) -> Request {
    append(term, at(0, 0), &[], 0)
}

/// Returns the request of a candidate whose log ends at `last`.
pub(crate) fn vote(ballot: Ballot, term: Term, last: Position) -> Request {
    Request::Vote(VoteRequest { term, last, ballot })
}

/// Returns a snapshot of `size` bytes, for a cluster of three nodes.
pub(crate) fn snapshot(last: Position, size: u64) -> Snapshot {
    let bytes = (0..size).map(|offset| offset as u8).collect();
    Snapshot { last, members: Arc::new(Membership::new(1..=3)), bytes }
}

/// Returns a request that carries one piece of a snapshot.
pub(crate) fn install(term: Term, snapshot: &Snapshot, offset: usize, length: usize) -> Request {
    Request::InstallSnapshot { term, piece: snapshot.piece(offset, length) }
}

impl Sent {
    /// Returns the request, which must be an append or a heartbeat.
    #[track_caller]
    pub(crate) fn append(&self) -> &AppendRequest {
        let Request::Append(append) = &self.request else { panic!("not an append: {self:?}") };
        append
    }

    /// Makes the leader believe that this append carried only its first `count` entries.
    pub(crate) fn truncate(&mut self, count: u64) {
        let Asked::Append { length, .. } = &mut self.context.asked else { panic!("not an append") };
        *length = count;
    }
}

impl TestNode {
    /// Starts node 1 of `count` nodes, with an empty disk.
    pub(crate) fn new(count: NodeId) -> Self {
        Self::with_disk(count, Stored::default())
    }

    pub(crate) fn with_disk(count: NodeId, disk: Stored) -> Self {
        Self::with_config(count, disk, |_| {})
    }

    pub(crate) fn with_config(
        count: NodeId,
        disk: Stored,
        configure: impl FnOnce(&mut Config),
    ) -> Self {
        let mut config = Config::new(1, 1..=count).unwrap();
        configure(&mut config);
        let core = Core::new(config.clone(), disk.clone(), ms(0)).unwrap();
        Self { core, disk, now: ms(0), applied: 0, config, peers: (2..=count).collect() }
    }

    /// Returns the leader of term 1, whose first entry has been stored by all peers.
    pub(crate) fn leader(count: NodeId) -> Self {
        let mut node = Self::new(count);
        node.become_leader_and_replicate();
        node
    }

    /// Crashes the node, and starts it again from its disk.
    pub(crate) fn restart(&mut self) {
        self.core = Core::new(self.config.clone(), self.disk.clone(), self.now).unwrap();
        self.applied = 0;
    }

    // Incoming requests.

    /// Delivers a request without writing to the disk. Returns `None` if the node discards it.
    pub(crate) fn try_receive(&mut self, from: NodeId, request: Request) -> Option<HeldReply> {
        let (reply, save) = self.core.handle(self.now, from, request)?;
        Some(HeldReply { reply, save })
    }

    #[track_caller]
    pub(crate) fn receive(&mut self, from: NodeId, request: Request) -> HeldReply {
        self.try_receive(from, request).expect("the request was discarded")
    }

    /// Delivers a request, completes all writes, and returns the reply.
    #[track_caller]
    pub(crate) fn handle(&mut self, from: NodeId, request: Request) -> Reply {
        let held = self.receive(from, request);
        self.flush();
        assert!(self.core.is_saved(held.save));
        held.reply
    }

    /// Returns the answer in a reply, or `None` if the reply still waits for the disk.
    pub(crate) fn answer(&self, held: HeldReply) -> Option<Answer> {
        self.core.is_saved(held.save).then_some(held.reply.answer)
    }

    // The disk and the state machine.

    /// Starts the next write, if there is one.
    pub(crate) fn start_save(&mut self) -> Option<Save> {
        self.core.take_unsaved()
    }

    /// Makes a write durable, and tells the node.
    pub(crate) fn finish_save(&mut self, save: Save) {
        let seq = save.seq;
        self.disk.apply(save);
        self.core.saved(self.now, seq);
    }

    /// Makes everything durable.
    pub(crate) fn flush(&mut self) {
        while let Some(save) = self.start_save() {
            self.finish_save(save);
        }
    }

    /// Applies all entries that are ready, and returns the last index if there were any.
    pub(crate) fn apply(&mut self) -> Option<Index> {
        let before = self.applied;
        self.applied = self.core.committed(before, usize::MAX).last();
        (self.applied > before).then_some(self.applied)
    }

    /// Takes a snapshot of `size` bytes that covers the applied entries.
    pub(crate) fn compact(&mut self, size: u64) -> Snapshot {
        let last = self.core.log().position(self.applied).unwrap();
        let snapshot = snapshot(last, size);
        self.core.compact(snapshot.clone());
        snapshot
    }

    // Outgoing requests.

    pub(crate) fn next_request(&mut self, peer: NodeId) -> Option<Sent> {
        let (context, request) = self.core.next_for(self.now, peer)?;
        Some(Sent { context, request })
    }

    #[track_caller]
    pub(crate) fn expect_request(&mut self, peer: NodeId) -> Sent {
        self.next_request(peer).expect("the node has no request for this peer")
    }

    /// Returns all requests that the node has for a peer right now.
    pub(crate) fn all_requests(&mut self, peer: NodeId) -> Vec<Sent> {
        iter::from_fn(|| self.next_request(peer)).collect()
    }

    pub(crate) fn reply(&mut self, peer: NodeId, sent: &Sent, answer: Answer) {
        let reply = Reply { term: sent.context.term, answer };
        self.core.on_reply(self.now, peer, sent.context, reply);
    }

    /// Makes the peer grant the vote, or store the entries or the piece of a snapshot.
    pub(crate) fn accept(&mut self, peer: NodeId, sent: &Sent) {
        let answer = match &sent.request {
            Request::InstallSnapshot { piece, .. } => {
                Answer::Have(piece.offset + piece.bytes.len() as u64)
            }
            Request::Vote(_) | Request::Append(_) | Request::TimeoutNow { .. } => Answer::Yes,
        };
        self.reply(peer, sent, answer);
    }

    #[track_caller]
    pub(crate) fn accept_next(&mut self, peer: NodeId) {
        let sent = self.expect_request(peer);
        self.accept(peer, &sent);
    }

    /// Completes all writes and makes these peers accept all requests, until there are no more.
    pub(crate) fn accept_all(&mut self, peers: &[NodeId]) {
        loop {
            self.flush();
            let mut requests = Vec::new();
            for &peer in peers {
                if let Some(sent) = self.next_request(peer) {
                    requests.push((peer, sent));
                }
            }
            if requests.is_empty() {
                return;
            }
            for (peer, sent) in requests {
                self.accept(peer, &sent);
            }
        }
    }

    // Time and elections.

    /// Advances the clock, and fires the timers on the way.
    pub(crate) fn advance(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.core.deadline().is_some_and(|deadline| deadline <= end) {
            self.time_out();
        }
        self.now = end;
    }

    /// Advances the clock to the next timer, and fires it.
    pub(crate) fn time_out(&mut self) {
        self.now = self.now.max(self.core.deadline().expect("the node has no timer"));
        self.core.tick(self.now);
    }

    /// Makes the node win a pre-vote, so that it starts an election.
    pub(crate) fn become_candidate(&mut self) {
        self.time_out();
        self.flush();
        for peer in self.peers.clone() {
            for sent in self.all_requests(peer) {
                if sent.context.asked == Asked::Vote(Ballot::PreVote) {
                    self.accept(peer, &sent);
                }
            }
        }
        self.flush();
    }

    /// Makes the node win an election. No peer has received its first entry yet.
    pub(crate) fn become_leader(&mut self) {
        self.become_candidate();
        for peer in self.peers.clone() {
            if self.core.is_leader() {
                break;
            }
            if let Some(sent) = self.next_request(peer) {
                self.accept(peer, &sent);
            }
        }
        self.flush();
        assert!(self.core.is_leader());
    }

    /// Makes the node win an election, and all peers store its log.
    pub(crate) fn become_leader_and_replicate(&mut self) {
        self.become_leader();
        self.accept_all(&self.peers.clone());
    }

    pub(crate) fn propose(&mut self, text: &str) -> Position {
        self.core.propose(command(text)).unwrap()
    }

    /// Returns the terms of the entries that have not been compacted.
    pub(crate) fn terms(&self) -> Vec<Term> {
        let log = self.core.log();
        (log.base().index + 1..=log.last().index).filter_map(|index| log.term(index)).collect()
    }

    /// Returns the last entry that the leader knows the peer to have stored.
    pub(crate) fn matched(&self, peer: NodeId) -> Option<Index> {
        self.core.matched().get(&peer).copied()
    }
}
