//! A global record of what all nodes and clients have done. Each new fact is checked against the
//! earlier ones.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::rc::Rc;
use std::time::Duration;

use raft_cluster::log::{Entry, Payload};
use raft_cluster::{Index, NodeId, Position, Term};
use simnet::linearizability::Operation;

use crate::simulated::machine::Machine;
use crate::simulated::register::{Op, Swap};

pub(crate) type SharedOracle = Rc<RefCell<Oracle>>;

/// The index of a client's operation in the history.
pub(crate) type Call = usize;

#[derive(Debug, Default)]
pub(crate) struct Oracle {
    pub(crate) counts: Counts,
    phase: Phase,

    /// The entries that any node has reported as committed. Element `i` has index `i + 1`.
    committed: Vec<Committed>,
    /// The highest commit index that a leader has had.
    pub(crate) leader_commit: Index,
    /// The result of applying the log up to each index.
    applied: BTreeMap<Index, Applied>,
    /// The candidate that each node has voted for in each term.
    votes: BTreeMap<(NodeId, Term), NodeId>,
    /// The votes that have been sent since the invariants were last checked.
    new_votes: Vec<Vote>,
    /// The outcomes that clients have been given since the invariants were last checked.
    new_outcomes: Vec<Outcome>,

    history: Vec<Operation<Op, u64>>,
    /// The calls that have certainly had no effect.
    without_effect: BTreeSet<Call>,
    /// A read that begins now must see the log up to this index.
    min_read_index: Index,
    last_value: u64,
    /// The forwarded writes that have reached a node.
    pub(crate) delivered: BTreeSet<Call>,
    /// For the value of each write, whether it was applied or was declared to have failed.
    was_applied: BTreeMap<u64, bool>,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Faults,
    /// The faults ended before `first_call`. The cluster has recovered once it acknowledges a write
    /// that was made since.
    Recovery { first_call: Call, has_recovered: bool },
    /// The clients have stopped.
    Finished,
}

#[derive(Debug)]
struct Committed {
    term: Term,
    /// The term of the leader that committed the entry, or a later one.
    seen_in_term: Term,
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct Applied {
    hash: u64,
    last_term: Term,
}

#[derive(Debug)]
pub(crate) struct Vote {
    pub(crate) voter: NodeId,
    pub(crate) term: Term,
    pub(crate) candidate: NodeId,
}

#[derive(Debug)]
struct Outcome {
    proposal: Position,
    is_committed: bool,
}

/// How often each kind of event has occurred.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) superseded: u64,
    pub(crate) unknown: u64,
    /// Proposals that were rejected because too many entries were uncommitted.
    pub(crate) full: u64,
    pub(crate) changes: u64,
    pub(crate) transfers: u64,
    pub(crate) restored_snapshots: u64,
    pub(crate) reads: u64,
    pub(crate) failed_reads: u64,
    pub(crate) forwarded_reads: u64,
    pub(crate) forwarded_writes: u64,
    pub(crate) failed_forwards: u64,
}

impl Counts {
    pub(crate) fn add(&mut self, other: &Self) {
        self.superseded += other.superseded;
        self.unknown += other.unknown;
        self.full += other.full;
        self.changes += other.changes;
        self.transfers += other.transfers;
        self.restored_snapshots += other.restored_snapshots;
        self.reads += other.reads;
        self.failed_reads += other.failed_reads;
        self.forwarded_reads += other.forwarded_reads;
        self.forwarded_writes += other.forwarded_writes;
        self.failed_forwards += other.failed_forwards;
    }
}

/// The phases of a run.
impl Oracle {
    pub(crate) fn is_injecting_faults(&self) -> bool {
        matches!(self.phase, Phase::Faults)
    }

    pub(crate) fn are_clients_running(&self) -> bool {
        !matches!(self.phase, Phase::Finished)
    }

    pub(crate) fn begin_recovery(&mut self) {
        self.phase = Phase::Recovery { first_call: self.history.len(), has_recovered: false };
    }

    pub(crate) fn has_recovered(&self) -> bool {
        matches!(self.phase, Phase::Recovery { has_recovered: true, .. })
    }

    pub(crate) fn stop_clients(&mut self) {
        self.phase = Phase::Finished;
    }
}

/// What the nodes do.
impl Oracle {
    /// Records a vote that has been sent. A candidate's request counts as its vote for itself.
    pub(crate) fn record_vote(&mut self, vote: Vote) {
        let Vote { voter, term, candidate } = vote;
        let first = *self.votes.entry((voter, term)).or_insert(candidate);
        assert_eq!(first, candidate, "node {voter} voted twice in term {term}");
        self.new_votes.push(vote);
    }

    pub(crate) fn take_new_votes(&mut self) -> Vec<Vote> {
        mem::take(&mut self.new_votes)
    }

    /// Records that a node in `node_term` regards an entry as committed. Returns whether that is new.
    pub(crate) fn record_commit(
        &mut self,
        position: Position,
        entry: Option<&Entry>,
        node_term: Term,
    ) -> bool {
        let Position { term, index } = position;
        if let Some(known) = self.committed_term(index) {
            assert_eq!(known, term, "two different entries are committed at {index}");
            return false;
        }
        assert_eq!(self.last_committed() + 1, index, "an earlier commit went unnoticed");
        self.committed.push(Committed { term, seen_in_term: node_term });
        if let Some(applied) = self.applied.get(&index) {
            assert_eq!(applied.last_term, term, "another entry was applied at {index}");
        }
        if entry.is_some_and(|entry| matches!(entry.payload, Payload::Membership(_))) {
            self.counts.changes += 1;
        }
        true
    }

    pub(crate) fn last_committed(&self) -> Index {
        self.committed.len() as Index
    }

    /// Returns the term of the entry that is committed at an index.
    pub(crate) fn committed_term(&self, index: Index) -> Option<Term> {
        let offset = index.checked_sub(1)?;
        Some(self.committed.get(offset as usize)?.term)
    }

    /// Returns the entries that were committed before `term`.
    pub(crate) fn committed_before(&self, term: Term) -> impl Iterator<Item = Position> {
        (1..)
            .zip(&self.committed)
            .filter(move |(_, entry)| entry.seen_in_term < term)
            .map(|(index, entry)| Position { term: entry.term, index })
    }

    /// Records that a machine has just applied `entry`.
    pub(crate) fn record_applied(&mut self, machine: &Machine, entry: &Entry) {
        let index = machine.applied;
        let result = Applied { hash: machine.hash, last_term: entry.term };
        let first = *self.applied.entry(index).or_insert(result);
        assert_eq!(first, result, "two machines differ at {index}");
        if let Some(term) = self.committed_term(index) {
            assert_eq!(term, entry.term, "another entry is committed at {index}");
        }
    }

    /// Records that a machine has just been restored from a snapshot.
    pub(crate) fn record_restored(&mut self, machine: &Machine) {
        self.counts.restored_snapshots += 1;
        let original = &self.applied[&machine.applied];
        assert_eq!(original.hash, machine.hash, "no machine ever had the snapshot's state");
    }

    /// Checks the new outcomes. All commits of the same event must have been recorded before.
    pub(crate) fn check_outcomes(&mut self) {
        for Outcome { proposal, is_committed } in mem::take(&mut self.new_outcomes) {
            let term = self.committed_term(proposal.index).expect("its outcome is still open");
            assert_eq!(term == proposal.term, is_committed, "the wrong outcome for {proposal}");
        }
    }
}

/// What the clients see.
impl Oracle {
    /// Returns a value that has not been written before.
    pub(crate) fn next_value(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    pub(crate) fn call(&mut self, called: Duration, op: Op) -> Call {
        self.history.push(Operation { op, called, answered: None });
        self.history.len() - 1
    }

    pub(crate) fn answer(&mut self, time: Duration, call: Call, answer: u64) {
        let earlier = self.history[call].answered.replace((time, answer));
        assert_eq!(earlier, None, "call {call} was answered twice");
    }

    /// Returns the last index that any client has seen, through a write or a read.
    pub(crate) fn min_read_index(&self) -> Index {
        self.min_read_index
    }

    pub(crate) fn answer_read(&mut self, time: Duration, call: Call, machine: &Machine) {
        let Op::Read(key) = self.history[call].op else { panic!("call {call} is not a read") };
        self.counts.reads += 1;
        self.min_read_index = self.min_read_index.max(machine.applied);
        self.answer(time, call, machine.value(key));
    }

    /// Records that a proposal has succeeded. A membership change has no call.
    pub(crate) fn acknowledged(&mut self, proposal: Position, call: Option<Call>) {
        self.min_read_index = self.min_read_index.max(proposal.index);
        self.new_outcomes.push(Outcome { proposal, is_committed: true });
        if let Phase::Recovery { first_call, has_recovered } = &mut self.phase
            && call.is_some_and(|call| call >= *first_call)
        {
            *has_recovered = true;
        }
    }

    pub(crate) fn superseded(&mut self, proposal: Position, call: Option<Call>) {
        self.counts.superseded += 1;
        self.new_outcomes.push(Outcome { proposal, is_committed: false });
        self.without_effect.extend(call);
    }

    /// Leaves a call out of the linearizability check.
    pub(crate) fn has_no_effect(&mut self, call: Call) {
        self.without_effect.insert(call);
    }

    /// Undoes [`has_no_effect`](Self::has_no_effect).
    pub(crate) fn may_have_effect(&mut self, call: Call) {
        self.without_effect.remove(&call);
    }

    /// Records whether a write was applied or has failed, and checks that this never changes.
    pub(crate) fn decide(&mut self, swap: Swap, is_applied: bool) {
        let first = *self.was_applied.entry(swap.value).or_insert(is_applied);
        assert_eq!(first, is_applied, "{swap:?} was declared to have failed, and was applied");
    }

    /// Returns the history, without the calls that had no effect and the unanswered reads.
    pub(crate) fn operations(&self) -> Vec<Operation<Op, u64>> {
        let mut operations = Vec::new();
        for (call, operation) in self.history.iter().enumerate() {
            let is_open_read = matches!(operation.op, Op::Read(_)) && operation.answered.is_none();
            if !is_open_read && !self.without_effect.contains(&call) {
                operations.push(operation.clone());
            }
        }
        operations
    }
}
