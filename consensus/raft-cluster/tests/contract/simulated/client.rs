//! The clients of one node. They run on the same machine, and send all requests to that node.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use raft_cluster::membership::Change;
use raft_cluster::rules::Read;
use raft_cluster::{Error, Index, NodeId, Position, Term};
use simnet::Rng;

use crate::simulated::oracle::{Call, Oracle};
use crate::simulated::process::Node;
use crate::simulated::register::{Op, Swap};

/// The limit on a node's pending writes, and separately on its pending reads.
const MAX_PENDING: usize = 3;
/// There are few keys, so that operations conflict.
const KEYS: u64 = 4;

#[derive(Debug)]
pub(crate) struct Client {
    rng: Rng,
    workload: Workload,
    pub(crate) next_request_at: Duration,
    /// The proposals whose outcome is open. A membership change has no call.
    proposals: BTreeMap<Position, Option<Call>>,
    /// Reads that wait for a majority.
    unconfirmed: Vec<PendingRead>,
    /// Reads that wait for the state machine.
    confirmed: Vec<PendingRead>,
}

#[derive(Debug, Clone)]
pub(crate) struct Workload {
    /// The time between two requests.
    pub(crate) interval: RangeInclusive<Duration>,
    /// If set, the clients also add and remove the nodes up to this ID.
    pub(crate) changes_up_to: Option<NodeId>,
}

#[derive(Debug)]
struct PendingRead {
    read: Read,
    call: Call,
    /// Some client had seen the log up to this index when the read began.
    min_index: Index,
}

impl Client {
    pub(crate) fn new(rng: Rng, workload: Workload) -> Self {
        Self {
            rng,
            workload,
            next_request_at: Duration::ZERO,
            proposals: BTreeMap::new(),
            unconfirmed: Vec::new(),
            confirmed: Vec::new(),
        }
    }

    pub(crate) fn pending_reads(&self) -> usize {
        self.unconfirmed.len() + self.confirmed.len()
    }

    /// Proposals of earlier terms do not count, because their clients have given up.
    fn pending_writes(&self, term: Term) -> usize {
        self.proposals.keys().filter(|proposal| proposal.term == term).count()
    }

    /// Completes the proposals up to an entry that has been applied with the result `answer`.
    pub(crate) fn on_applied(
        &mut self,
        applied: Position,
        answer: u64,
        time: Duration,
        oracle: &mut Oracle,
    ) {
        let decided = self.proposals.extract_if(.., |proposal, _| proposal.index <= applied.index);
        for (proposal, call) in decided {
            if proposal == applied {
                oracle.acknowledged(proposal, call);
                if let Some(call) = call {
                    oracle.answer(time, call, answer);
                }
            } else if proposal.index == applied.index {
                oracle.superseded(proposal, call);
            } else {
                // Its index was covered by a snapshot.
                oracle.counts.unknown += 1;
            }
        }
    }

    fn random_key(&mut self) -> u8 {
        self.rng.below(KEYS) as u8
    }

    fn random_change(&mut self) -> Change {
        let max_id = self.workload.changes_up_to.expect("the workload includes changes");
        let id = 1 + self.rng.below(max_id);
        match self.rng.below(10) {
            0..5 => Change::Voter(id),
            5..7 => Change::Learner(id),
            _ => Change::Remove(id),
        }
    }
}

/// `now` is the time on the node's clock, and `time` is the world's time, for the history.
impl Node {
    /// Makes a random request, if one is due.
    pub(crate) fn run_client(&mut self, now: Duration, time: Duration) {
        if now < self.client.next_request_at || !self.oracle.borrow().are_clients_running() {
            return;
        }
        let pause = self.client.rng.duration(&self.client.workload.interval);
        self.client.next_request_at = now + pause;

        let has_faults = self.oracle.borrow().is_injecting_faults();
        if let Some(leader) = self.core.leader()
            && leader != self.core.id()
            && has_faults
        {
            self.forward(leader, time);
            return;
        }
        // Reads continue while writes are stuck, as on a leader that does not know that it is deposed.
        let may_write = self.client.pending_writes(self.core.term()) < MAX_PENDING;
        let may_read = self.client.pending_reads() < MAX_PENDING;
        let may_change = self.client.workload.changes_up_to.is_some();
        match self.client.rng.below(100) {
            0..4 if has_faults => self.transfer_leadership(now),
            4..12 if has_faults && may_change => self.change_members(now),
            ..60 if may_write => self.swap(time),
            _ if may_read => self.read(time),
            _ => {}
        }
    }

    /// Forwards a write or a read to the leader, each with a probability of one in ten.
    fn forward(&mut self, leader: NodeId, time: Duration) {
        let key = self.client.random_key();
        match self.client.rng.below(10) {
            0 => self.forward_write(leader, key, time),
            1 => self.forward_read(leader, key, time),
            _ => {}
        }
    }

    fn swap(&mut self, time: Duration) {
        let key = self.client.random_key();
        let mut oracle = self.oracle.borrow_mut();
        let swap = Swap { key, value: oracle.next_value() };
        match self.core.propose(swap.to_bytes().into()) {
            Ok(position) => {
                let call = oracle.call(time, Op::Swap(swap));
                self.client.proposals.insert(position, Some(call));
            }
            Err(Error::Full) => oracle.counts.full += 1,
            Err(_) => {}
        }
    }

    fn read(&mut self, time: Duration) {
        let key = self.client.random_key();
        let Ok(read) = self.core.read() else { return };
        let mut oracle = self.oracle.borrow_mut();
        let call = oracle.call(time, Op::Read(key));
        let min_index = oracle.min_read_index();
        self.client.unconfirmed.push(PendingRead { read, call, min_index });
    }

    fn transfer_leadership(&mut self, now: Duration) {
        let members = self.core.log().membership();
        let voters: Vec<NodeId> = members.voters.iter().copied().collect();
        let successor = self.client.rng.pick(&voters);
        if let Some(&successor) = successor {
            // This fails if the node is not the leader, or is itself the successor.
            let _ = self.core.transfer(now, successor);
        }
    }

    fn change_members(&mut self, now: Duration) {
        let change = self.client.random_change();
        let proposed = self.core.propose_change(now, change);
        if let Ok(position) = proposed {
            self.client.proposals.insert(position, None);
        }
    }

    /// Advances the reads: each is first confirmed by a majority, or fails if the node is no longer
    /// the leader. It is answered once the state machine has reached its index.
    pub(crate) fn answer_reads(&mut self, time: Duration) {
        let mut oracle = self.oracle.borrow_mut();
        let Client { unconfirmed, confirmed, .. } = &mut self.client;

        let is_decided =
            |pending: &mut PendingRead| self.core.confirms(&pending.read) != Some(false);
        for pending in unconfirmed.extract_if(.., is_decided) {
            if self.core.is_leader() {
                assert!(pending.read.index >= pending.min_index, "a stale read: {pending:?}");
                confirmed.push(pending);
            } else {
                oracle.has_no_effect(pending.call);
                oracle.counts.failed_reads += 1;
            }
        }

        let applied = self.machine.applied;
        for pending in confirmed.extract_if(.., |pending| pending.read.index <= applied) {
            oracle.answer_read(time, pending.call, &self.machine);
        }
    }
}
