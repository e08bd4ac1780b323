//! What happened in a run of the lab. The page gets it as JSON, which `docs/lab/run.js` reads.

use std::collections::BTreeMap;

use raft::figure2::{Index, NodeId, Term};
use serde::Serialize;

#[derive(Default, Serialize)]
pub(crate) struct Recording {
    pub(super) run: String,
    pub(super) states: BTreeMap<NodeId, History<NodeState>>,
    /// When each node's election timeout expires. Leaders and stopped nodes have none.
    pub(super) timers: BTreeMap<NodeId, History<Option<u32>>>,
    pub(super) packets: Vec<Packet>,
}

#[derive(PartialEq, Serialize)]
pub(super) struct NodeState {
    pub(super) role: &'static str,
    /// The number of votes that a candidate has.
    pub(super) votes: usize,
    pub(super) leader: Option<NodeId>,
    pub(super) committed: Index,
    pub(super) term: Term,
    pub(super) voted_for: Option<NodeId>,
    pub(super) log: Vec<Entry>,
}

#[derive(PartialEq, Serialize)]
pub(super) struct Entry {
    pub(super) term: Term,
    pub(super) command: u32,
}

/// A message on the network.
#[derive(Serialize)]
pub(super) struct Packet {
    pub(super) sent: u32,
    pub(super) arrival: u32,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) term: Term,
    pub(super) kind: &'static str,
    /// The last of the commands that it carries.
    pub(super) command: Option<u32>,
    /// The time at which it was lost on a cut link.
    pub(super) lost_at: Option<u32>,
    /// Why the receiver of a vote request refused it.
    pub(super) refusal: Option<&'static str>,
}

/// The changes of a value, in order of time.
#[derive(Serialize)]
pub(super) struct History<T>(Vec<Change<T>>);

#[derive(Serialize)]
struct Change<T> {
    time: u32,
    value: T,
}

impl<T> Default for History<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: PartialEq> History<T> {
    pub(super) fn set(&mut self, time: u32, value: T) {
        if self.0.last().is_none_or(|last| last.value != value) {
            self.0.push(Change { time, value });
        }
    }

    #[cfg(test)]
    pub(super) fn at(&self, time: u32) -> &T {
        &self.0.iter().rfind(|change| change.time <= time).unwrap().value
    }
}
