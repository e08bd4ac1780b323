//! The state behind a node's mutex: the Raft [`Core`], and the proposals, reads and replies that
//! are waiting for it to make progress.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::Duration;

use oneshot::{Receiver, Sender, channel};

use crate::error::Error;
use crate::message::{Context, Reply, Request};
use crate::rules::{Committed, Core, Read, RoleName};
use crate::snapshot::Snapshot;
use crate::stored::Save;
use crate::traits::{Answerer, Machine};
use crate::types::{Index, NodeId, Position, Term};

/// The limit on entries per batch, so that reads need not wait for a long backlog.
const MAX_BATCH: usize = 1024;

pub(super) struct State<M: Machine> {
    pub(super) core: Core,
    /// The callers that wait until their entry, or another one at its index, is applied.
    proposals: BTreeMap<(Index, Term), OutcomeSender<M::Answer>>,
    /// The reads that wait for a majority, oldest first. They are confirmed in that order.
    pub(super) unconfirmed: VecDeque<UnconfirmedRead<M>>,
    pub(super) confirmed: Vec<ConfirmedRead<M>>,
    pub(super) held: Vec<HeldReply>,
    /// The last entry that the machine has applied.
    pub(super) applied: Index,
    pub(super) snapshot: SnapshotStep,
    /// Commands are being collected for one write. Nothing is sent to the peers until it begins.
    pub(super) is_batching: bool,
    /// The role, term and leader that were last reported to the observer.
    role_status: RoleStatus,
}

/// The machine's answer, which is `None` if the entry was not a command.
type Outcome<A> = Result<Option<A>, Error>;
/// Delivers a proposal's outcome. Dropping it tells the caller that the outcome is unknown.
pub(super) type OutcomeSender<A> = Sender<Outcome<A>>;
pub(super) type OutcomeReceiver<A> = Receiver<Outcome<A>>;

/// Reads the machine and delivers the result. Dropping it tells the caller that the read failed.
pub(super) type Query<M> = Box<dyn FnOnce(&M) + Send>;

/// A read that waits until a majority has confirmed that this node leads.
pub(super) struct UnconfirmedRead<M> {
    pub(super) read: Read,
    pub(super) query: Query<M>,
}

/// A read that can run once the machine has applied `index`.
pub(super) struct ConfirmedRead<M> {
    pub(super) index: Index,
    pub(super) query: Query<M>,
}

/// A caller that waits to learn whether its entry was applied at `position`.
pub(super) struct Proposal<A> {
    pub(super) position: Position,
    pub(super) outcome: OutcomeSender<A>,
}

/// A reply to another node, which must not be sent before save number `save` is durable.
pub(super) struct HeldReply {
    pub(super) save: u64,
    pub(super) reply: Reply,
    pub(super) answer: Answerer,
}

/// The progress of this node's own snapshot. There is at most one at a time.
pub(super) enum SnapshotStep {
    Idle,
    Serializing,
    /// It is written piece by piece. The log is compacted when all of it is on the disk.
    Writing(Snapshot),
}

/// The part of the state whose changes are logged and reported to the observer.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct RoleStatus {
    pub(super) role: RoleName,
    pub(super) term: Term,
    pub(super) leader: Option<NodeId>,
    is_member: bool,
}

/// The consequences of an event, which are carried out after the lock is released.
pub(super) struct Effects<M> {
    pub(super) replies: Vec<HeldReply>,
    pub(super) requests: Vec<(NodeId, Context, Request)>,
    pub(super) new_role_status: Option<RoleStatus>,
    /// Dropping these queries tells their callers that the reads have failed.
    _failed_reads: Vec<Query<M>>,
}

/// The next work for the disk's thread. At least one field is set.
pub(super) struct DiskJob {
    pub(super) save: Option<Save>,
    /// A snapshot of which one more piece is to be written.
    pub(super) snapshot: Option<Snapshot>,
}

/// The next work for the machine's thread.
pub(super) struct MachineJob<M: Machine> {
    pub(super) committed: Committed,
    /// The proposals at these indexes, in order.
    pub(super) proposals: VecDeque<Proposal<M::Answer>>,
    pub(super) queries: Vec<Query<M>>,
}

impl RoleStatus {
    fn of(core: &Core) -> Self {
        Self {
            role: core.role(),
            term: core.term(),
            leader: core.leader(),
            is_member: core.log().membership().contains(core.id()),
        }
    }
}

impl<M: Machine> State<M> {
    pub(super) fn new(core: Core) -> Self {
        Self {
            role_status: RoleStatus::of(&core),
            core,
            proposals: BTreeMap::new(),
            unconfirmed: VecDeque::new(),
            confirmed: Vec::new(),
            held: Vec::new(),
            applied: 0,
            snapshot: SnapshotStep::Idle,
            is_batching: false,
        }
    }

    /// Returns a receiver for the outcome of the entry at `position`.
    pub(super) fn wait_for(&mut self, position: Position) -> OutcomeReceiver<M::Answer> {
        let (sender, receiver) = channel();
        self.proposals.insert((position.index, position.term), sender);
        receiver
    }

    /// Collects everything that the last event has made possible.
    pub(super) fn take_effects(&mut self, now: Duration) -> Effects<M> {
        let failed_reads = self.advance_reads();
        let requests = if self.is_batching { Vec::new() } else { self.take_requests(now) };
        let replies = self.held.extract_if(.., |held| self.core.is_saved(held.save)).collect();
        let previous = mem::replace(&mut self.role_status, RoleStatus::of(&self.core));
        let new_role_status = (self.role_status != previous).then_some(self.role_status);
        Effects { replies, requests, new_role_status, _failed_reads: failed_reads }
    }

    /// Moves newly confirmed reads to `confirmed`, and returns the reads that have failed.
    fn advance_reads(&mut self) -> Vec<Query<M>> {
        let mut failed = Vec::new();
        while let Some(UnconfirmedRead { read, query }) = self.unconfirmed.pop_front() {
            match self.core.confirms(&read) {
                Some(true) => self.confirmed.push(ConfirmedRead { index: read.index, query }),
                None => failed.push(query),
                Some(false) => {
                    self.unconfirmed.push_front(UnconfirmedRead { read, query });
                    break;
                }
            }
        }
        if !self.core.is_leader() {
            // The entries that they wait for may never be applied on this node.
            let stranded = self.confirmed.extract_if(.., |read| read.index > self.applied);
            failed.extend(stranded.map(|read| read.query));
        }
        failed
    }

    fn take_requests(&mut self, now: Duration) -> Vec<(NodeId, Context, Request)> {
        let mut requests = Vec::new();
        for peer in self.core.peers() {
            while let Some((context, request)) = self.core.next_for(now, peer) {
                requests.push((peer, context, request));
            }
        }
        requests
    }

    pub(super) fn has_disk_job(&self) -> bool {
        self.core.has_unsaved() || matches!(self.snapshot, SnapshotStep::Writing(_))
    }

    pub(super) fn take_disk_job(&mut self) -> Option<DiskJob> {
        let mut snapshot = None;
        if let SnapshotStep::Writing(own) = &self.snapshot {
            if self.core.log().position(own.last.index) == Some(own.last) {
                snapshot = Some(own.clone());
            } else {
                // A later snapshot from the leader has replaced the log in the meantime.
                self.snapshot = SnapshotStep::Idle;
            }
        }
        let save = self.core.take_unsaved();
        (save.is_some() || snapshot.is_some()).then_some(DiskJob { save, snapshot })
    }

    pub(super) fn has_machine_job(&self) -> bool {
        let can_read = self.confirmed.iter().any(|read| read.index <= self.applied);
        self.core.ready() > self.applied || can_read
    }

    pub(super) fn take_machine_job(&mut self) -> Option<MachineJob<M>> {
        if !self.has_machine_job() {
            return None;
        }
        let committed = self.core.committed(self.applied, MAX_BATCH);
        let proposals = self.take_proposals(committed.last());
        let queries = self.take_queries(committed.last());
        Some(MachineJob { committed, proposals, queries })
    }

    /// Removes the proposals through index `last`, and returns them in order.
    fn take_proposals(&mut self, last: Index) -> VecDeque<Proposal<M::Answer>> {
        let taken = self.proposals.extract_if(..=(last, Term::MAX), |_, _| true);
        let to_proposal =
            |((index, term), outcome)| Proposal { position: Position { term, index }, outcome };
        taken.map(to_proposal).collect()
    }

    /// Removes and returns the reads that can run once index `last` has been applied.
    fn take_queries(&mut self, last: Index) -> Vec<Query<M>> {
        let taken = self.confirmed.extract_if(.., |read| read.index <= last);
        taken.map(|read| read.query).collect()
    }
}
