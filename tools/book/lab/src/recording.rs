//! What happened in a run of the lab. The page gets it as JSON, which `docs/lab/run.js` reads.

use std::collections::BTreeMap;

use raft::figure2::{Index, NodeId, Term};
use serde::Serialize;

#[derive(Default, Serialize)]
pub(crate) struct Recording {
    pub(crate) run: String,
    pub(crate) states: BTreeMap<NodeId, History<NodeState>>,
    /// When each node's election timeout expires. Leaders and stopped nodes have none.
    pub(crate) timers: BTreeMap<NodeId, History<Option<u32>>>,
    pub(crate) packets: Vec<Packet>,
}

#[derive(PartialEq, Serialize)]
pub(crate) struct NodeState {
    pub(crate) role: &'static str,
    /// The number of votes that a candidate has.
    pub(crate) votes: usize,
    pub(crate) leader: Option<NodeId>,
    pub(crate) committed: Index,
    pub(crate) term: Term,
    pub(crate) voted_for: Option<NodeId>,
    pub(crate) log: Vec<Entry>,
}

#[derive(PartialEq, Serialize)]
pub(crate) struct Entry {
    pub(crate) term: Term,
    pub(crate) command: u32,
}

/// A message on the network.
#[derive(Serialize)]
pub(crate) struct Packet {
    pub(crate) sent: u32,
    pub(crate) arrival: u32,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) term: Term,
    pub(crate) kind: &'static str,
    /// The last of the commands that it carries.
    pub(crate) command: Option<u32>,
    /// The time at which it was lost on a cut link.
    pub(crate) lost_at: Option<u32>,
    /// Why the receiver of a vote request refused it.
    pub(crate) refusal: Option<&'static str>,
}

/// The changes of a value, in order of time.
#[derive(Serialize)]
pub(crate) struct History<T>(Vec<Change<T>>);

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
    pub(crate) fn set(&mut self, time: u32, value: T) {
        if self.0.last().is_none_or(|last| last.value != value) {
            self.0.push(Change { time, value });
        }
    }

    #[cfg(test)]
    pub(crate) fn at(&self, time: u32) -> &T {
        &self.0.iter().rfind(|change| change.time <= time).unwrap().value
    }
}
