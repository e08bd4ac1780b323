//! The protocol by which a `Service` serves clients on a follower, under the same faults as the rest.
//!
//! A write is sent to the leader of one term, and counts as failed once the follower has applied an
//! entry of a later term. A read gets an index from the leader, and waits until that is applied.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_cluster::rules::Read;
use raft_cluster::{Entry, Index, NodeId, Payload, Position, Term};

use crate::simulated::oracle::{Call, Oracle};
use crate::simulated::process::Node;
use crate::simulated::register::{Op, Swap};

/// A message between a follower and the leader, on behalf of one of the follower's clients.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Forwarded {
    /// Asks the leader to append a write, but only if it is still in this term.
    Propose { call: Call, term: Term, swap: Swap },
    /// Asks the leader which index a read has to wait for.
    ReadIndex(Call),
    /// The leader's answer to `ReadIndex`.
    ReadAt(Call, Index),
}

/// The forwarded requests that one node is involved in.
#[derive(Default)]
pub(crate) struct Forwarder {
    /// The messages to send, each with its receiver.
    pub(crate) outgoing: Vec<(NodeId, Forwarded)>,
    /// The forwarded writes whose outcome is not known yet.
    writes: Vec<Write>,
    /// For each read without an answer, the index that it must see at least.
    reads: BTreeMap<Call, Index>,
    /// Reads that wait until an index is applied.
    ready: Vec<ReadyRead>,
    /// On a leader, the reads of other nodes that wait for confirmation.
    confirming: Vec<RemoteRead>,
}

struct Write {
    call: Call,
    term: Term,
    swap: Swap,
}

struct ReadyRead {
    call: Call,
    index: Index,
}

struct RemoteRead {
    read: Read,
    from: NodeId,
    call: Call,
}

impl Forwarder {
    /// Completes the writes whose outcome this entry shows. `answer` is its result.
    pub(crate) fn on_applied(
        &mut self,
        index: Index,
        entry: &Entry,
        answer: u64,
        time: Duration,
        oracle: &mut Oracle,
    ) {
        let swap = match &entry.payload {
            Payload::Command(bytes) => Some(Swap::from_bytes(bytes)),
            _ => None,
        };
        if let Some(swap) = swap {
            oracle.decide(swap, true);
        }
        for write in self.writes.extract_if(.., |write| Some(write.swap) == swap) {
            oracle.acknowledged(Position { term: entry.term, index }, Some(write.call));
            oracle.answer(time, write.call, answer);
            oracle.counts.forwarded_writes += 1;
        }
        for write in self.writes.extract_if(.., |write| write.term < entry.term) {
            oracle.decide(write.swap, false);
            oracle.counts.failed_forwards += 1;
        }
    }

    /// A snapshot may contain any of the open writes, so their outcomes stay unknown.
    pub(crate) fn on_restored(&mut self) {
        self.writes.clear();
    }
}

impl Node {
    /// Sends a write to the leader, unless one from the same term is still open.
    pub(crate) fn forward_write(&mut self, leader: NodeId, key: u8, time: Duration) {
        let term = self.core.term();
        if self.forwarder.writes.iter().any(|write| write.term == term) {
            return;
        }
        let mut oracle = self.oracle.borrow_mut();
        let swap = Swap { key, value: oracle.next_value() };
        let call = oracle.call(time, Op::Swap(swap));
        // The linearizability check need not consider it until a leader has appended it.
        oracle.has_no_effect(call);
        self.forwarder.writes.push(Write { call, term, swap });
        self.forwarder.outgoing.push((leader, Forwarded::Propose { call, term, swap }));
    }

    pub(crate) fn forward_read(&mut self, leader: NodeId, key: u8, time: Duration) {
        let mut oracle = self.oracle.borrow_mut();
        let call = oracle.call(time, Op::Read(key));
        self.forwarder.reads.insert(call, oracle.min_read_index());
        self.forwarder.outgoing.push((leader, Forwarded::ReadIndex(call)));
    }

    pub(crate) fn on_forwarded(&mut self, from: NodeId, message: Forwarded) {
        match message {
            Forwarded::Propose { call, term, swap } => {
                // The simulated network duplicates messages, which a TCP connection does not.
                let mut oracle = self.oracle.borrow_mut();
                let is_first_delivery = oracle.delivered.insert(call);
                if !is_first_delivery || self.core.check_term(term).is_err() {
                    return;
                }
                let proposed = self.core.propose(swap.to_bytes().into());
                if proposed.is_ok() {
                    oracle.may_have_effect(call);
                }
            }
            Forwarded::ReadIndex(call) => {
                if let Ok(read) = self.core.read() {
                    self.forwarder.confirming.push(RemoteRead { read, from, call });
                }
            }
            Forwarded::ReadAt(call, index) => {
                if let Some(min_index) = self.forwarder.reads.remove(&call) {
                    assert!(index >= min_index, "a stale read at {index}, below {min_index}");
                    self.forwarder.ready.push(ReadyRead { call, index });
                }
            }
        }
    }

    /// Sends the indexes of confirmed reads, and answers the reads whose index has been applied.
    pub(crate) fn answer_forwarded_reads(&mut self, time: Duration) {
        let Forwarder { confirming, outgoing, ready, .. } = &mut self.forwarder;
        let is_decided = |remote: &mut RemoteRead| self.core.confirms(&remote.read) != Some(false);
        for RemoteRead { read, from, call } in confirming.extract_if(.., is_decided) {
            if self.core.confirms(&read) == Some(true) {
                outgoing.push((from, Forwarded::ReadAt(call, read.index)));
            }
        }

        let applied = self.machine.applied;
        for ReadyRead { call, .. } in ready.extract_if(.., |read| read.index <= applied) {
            let mut oracle = self.oracle.borrow_mut();
            oracle.answer_read(time, call, &self.machine);
            oracle.counts.forwarded_reads += 1;
        }
    }
}
