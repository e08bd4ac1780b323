//! A Raft core as a simnet process, together with its state machine and its clients.
//!
//! The core is never told that a message was lost, so it has to rely on its own timeouts.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use raft_cluster::message::{Answer, Ballot, Context, Reply, Request, VoteRequest};
use raft_cluster::rules::Core;
use raft_cluster::{Config, NodeId, Position, Snapshot, Stored, Term};
use simnet::{Input, Outbox, Process};

use crate::simulated::client::Client;
use crate::simulated::disk::{Disk, Write};
use crate::simulated::forward::{Forwarded, Forwarder};
use crate::simulated::machine::Machine;
use crate::simulated::oracle::{SharedOracle, Vote};

/// A node remembers this many of its requests, and ignores the replies to older ones.
const MAX_REMEMBERED_REQUESTS: usize = 512;

type RequestId = u64;

#[derive(Clone)]
pub(crate) enum Message {
    Request(RequestId, Request),
    Reply(RequestId, Reply),
    Forwarded(Forwarded),
}

pub(crate) struct Node {
    pub(crate) core: Core,
    /// A number that is different for every start of every node.
    pub(crate) incarnation: u64,
    pub(crate) machine: Machine,
    pub(crate) client: Client,
    pub(crate) forwarder: Forwarder,
    pub(crate) oracle: SharedOracle,
    limits: Limits,
    config: Config,
    /// The contents of the disk when the node was started.
    stored: Stored,
    sent_requests: BTreeMap<RequestId, Context>,
    last_request: RequestId,
    /// The requests for this node's vote that it has not answered yet.
    vote_requests: BTreeMap<(NodeId, RequestId), Candidacy>,
    held_replies: Vec<HeldReply>,
    pending_saves: VecDeque<PendingSave>,
    /// When the state machine applies its next batch.
    apply_at: Option<Duration>,
    /// The term in which this node is the leader.
    leader_term: Option<Term>,
    /// The term of its latest election, if that was part of a leadership transfer.
    transfer_term: Option<Term>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) pending_saves: usize,
    pub(crate) entries_per_snapshot: usize,
    /// The number of entries that the state machine applies at once.
    pub(crate) apply_batch: usize,
}

struct Candidacy {
    term: Term,
    /// Whether the candidate's log was less up to date than this node's.
    is_behind: bool,
}

/// A reply that waits until the save with this number is durable.
struct HeldReply {
    save: u64,
    to: NodeId,
    id: RequestId,
    reply: Reply,
}

struct PendingSave {
    /// The number that simnet gave the write.
    write: u64,
    /// The number that the core gave the save.
    seq: u64,
}

impl Process for Node {
    type Message = Message;
    type Write = Write;
    type Disk = Disk;

    fn persist(disk: &mut Disk, write: Write) {
        disk.apply(write);
    }

    fn handle(&mut self, now: Duration, input: Input<Message>, out: &mut Outbox<Self>) {
        match input {
            // The core is created again, because the time was not known in `new`.
            Input::Start => {
                self.core = Core::new(self.config.clone(), self.stored.clone(), now).unwrap();
            }
            Input::Message { from, message } => self.receive(now, from, message),
            Input::Timer => {
                self.core.tick(now);
                self.run_client(now, out.world_time());
            }
            Input::Saved(write) => self.on_saved(now, write),
        }

        self.compact_if_due();
        self.apply(now, out.world_time());
        self.answer_reads(out.world_time());
        self.answer_forwarded_reads(out.world_time());
        for (to, message) in self.forwarder.outgoing.drain(..) {
            out.send(to, Message::Forwarded(message));
        }
        self.start_saves(out);
        self.report_leadership(out);
        self.send_replies(out);
        self.send_requests(now, out);
    }

    fn deadline(&self) -> Option<Duration> {
        let has_clients = self.oracle.borrow().are_clients_running();
        let next_request = has_clients.then_some(self.client.next_request_at);
        [self.core.deadline(), next_request, self.apply_at].into_iter().flatten().min()
    }
}

impl Node {
    pub(crate) fn new(
        config: Config,
        stored: Stored,
        incarnation: u64,
        limits: Limits,
        client: Client,
        oracle: SharedOracle,
    ) -> Self {
        Self {
            core: Core::new(config.clone(), stored.clone(), Duration::ZERO).unwrap(),
            incarnation,
            machine: Machine::default(),
            client,
            forwarder: Forwarder::default(),
            oracle,
            limits,
            config,
            stored,
            sent_requests: BTreeMap::new(),
            // A reply to an earlier incarnation must not match a request of this one.
            last_request: incarnation << 32,
            vote_requests: BTreeMap::new(),
            held_replies: Vec::new(),
            pending_saves: VecDeque::new(),
            apply_at: None,
            leader_term: None,
            transfer_term: None,
        }
    }

    fn receive(&mut self, now: Duration, from: NodeId, message: Message) {
        match message {
            Message::Request(id, request) => self.on_request(now, from, id, request),
            Message::Reply(id, reply) => {
                if let Some(context) = self.sent_requests.get(&id) {
                    self.core.on_reply(now, from, *context, reply);
                }
            }
            Message::Forwarded(message) => self.on_forwarded(from, message),
        }
    }

    fn on_request(&mut self, now: Duration, from: NodeId, id: RequestId, request: Request) {
        if let Request::Vote(VoteRequest { term, last, ballot }) = request
            && ballot != Ballot::PreVote
        {
            // This does not use the order of `Position`, which is part of what is being tested.
            let own = self.core.log().last();
            let is_behind = (last.term, last.index) < (own.term, own.index);
            // Only the first copy counts, because the log may grow before a duplicate arrives.
            self.vote_requests.entry((from, id)).or_insert(Candidacy { term, is_behind });
        }
        let handled = self.core.handle(now, from, request);
        let (reply, save) = handled.expect("the request contradicts this node's state");
        self.held_replies.push(HeldReply { save, to: from, id, reply });
    }

    fn on_saved(&mut self, now: Duration, write: u64) {
        while let Some(save) = self.pending_saves.pop_front_if(|save| save.write <= write) {
            self.core.saved(now, save.seq);
        }
    }

    fn compact_if_due(&mut self) {
        // The invariants must find each newly committed entry in the log, and a resumed node can
        // handle many inputs before they run again.
        if self.machine.applied > self.oracle.borrow().last_committed() {
            return;
        }
        if let Some((last, members)) = self.core.snapshot_due(self.machine.applied) {
            // The salt differs between nodes, and between the starts of one node.
            let salt = (self.core.id() + 5 * self.incarnation) as u8;
            let bytes = self.machine.to_bytes(salt).into();
            self.core.compact(Snapshot { last, members, bytes });
        }
    }

    /// Passes the next batch of committed entries, or a snapshot, to the state machine.
    fn apply(&mut self, now: Duration, time: Duration) {
        let mut oracle = self.oracle.borrow_mut();
        let batch = self.core.committed(self.machine.applied, self.limits.apply_batch);
        if let Some(snapshot) = batch.snapshot {
            self.machine = Machine::from_bytes(&snapshot.bytes);
            assert_eq!(self.machine.applied, snapshot.last.index);
            oracle.record_restored(&self.machine);
            self.forwarder.on_restored();
        }
        for (index, entry) in (batch.first..).zip(batch.entries) {
            let answer = self.machine.apply(index, &entry);
            oracle.record_applied(&self.machine, &entry);
            self.client.on_applied(Position { term: entry.term, index }, answer, time, &mut oracle);
            self.forwarder.on_applied(index, &entry, answer, time, &mut oracle);
        }

        // The next batch is delayed, so that the state machine can fall behind.
        let applied = self.machine.applied;
        let has_more = self.core.committed(applied, 1).last() > applied;
        self.apply_at = has_more.then(|| now + Duration::from_millis(1));
    }

    fn start_saves(&mut self, out: &mut Outbox<Self>) {
        while self.pending_saves.len() < self.limits.pending_saves {
            let Some(save) = self.core.take_unsaved() else { return };
            let seq = save.seq;
            let write = out.save(Write(save));
            self.pending_saves.push_back(PendingSave { write, seq });
        }
    }

    fn report_leadership(&mut self, out: &mut Outbox<Self>) {
        let mut oracle = self.oracle.borrow_mut();
        if self.core.is_leader() {
            oracle.leader_commit = oracle.leader_commit.max(self.core.commit());
        }

        let leader_term = self.core.is_leader().then_some(self.core.term());
        if leader_term == self.leader_term {
            return;
        }
        self.leader_term = leader_term;
        let Some(term) = leader_term else {
            out.note(format_args!("is no longer the leader"));
            return;
        };
        out.note(format_args!("is the leader of term {term}"));
        if self.transfer_term == Some(term) {
            oracle.counts.transfers += 1;
        }
    }

    fn send_replies(&mut self, out: &mut Outbox<Self>) {
        let ready = self.held_replies.extract_if(.., |held| self.core.is_saved(held.save));
        for HeldReply { to, id, reply, .. } in ready {
            let candidacy = self.vote_requests.remove(&(to, id));
            if let Some(Candidacy { term, is_behind }) = candidacy
                && reply.answer == Answer::Yes
            {
                assert!(!is_behind, "a vote for node {to}, whose log is behind");
                let vote = Vote { voter: self.core.id(), term, candidate: to };
                self.oracle.borrow_mut().record_vote(vote);
            }
            out.send(to, Message::Reply(id, reply));
        }
    }

    fn send_requests(&mut self, now: Duration, out: &mut Outbox<Self>) {
        for peer in self.core.peers() {
            while let Some((context, request)) = self.core.next_for(now, peer) {
                self.send_request(peer, context, request, out);
            }
        }
    }

    fn send_request(
        &mut self,
        peer: NodeId,
        context: Context,
        request: Request,
        out: &mut Outbox<Self>,
    ) {
        if let Request::Vote(VoteRequest { term, ballot, .. }) = request
            && ballot != Ballot::PreVote
        {
            let id = self.core.id();
            self.oracle.borrow_mut().record_vote(Vote { voter: id, term, candidate: id });
            self.transfer_term = (ballot == Ballot::Handed).then_some(term);
        }
        self.last_request += 1;
        self.sent_requests.insert(self.last_request, context);
        if self.sent_requests.len() > MAX_REMEMBERED_REQUESTS {
            self.sent_requests.pop_first();
        }
        out.send(peer, Message::Request(self.last_request, request));
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(_, request) => write!(f, "{request:?}"),
            Self::Reply(_, reply) => write!(f, "{reply:?}"),
            Self::Forwarded(message) => write!(f, "{message:?}"),
        }
    }
}
