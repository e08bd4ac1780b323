//! A state machine that reports what it applies to a shared log, where all nodes are compared.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use parking_lot::Mutex;
use raft_cluster::{Index, Machine, NodeId};

use crate::nodes::events::Events;
use crate::nodes::gate::Gate;

/// The state machine of one node. It answers each command with its index.
pub(crate) struct Recorder {
    id: NodeId,
    log: Arc<AppliedLog>,
    gate: Arc<Gate>,
    /// The index of the last command.
    last: Index,
    /// The hash of all commands so far.
    hash: u64,
}

/// The commands that the nodes of one cluster have applied.
#[derive(Default)]
pub(crate) struct AppliedLog {
    events: Arc<Events>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    commands: BTreeMap<Index, Applied>,
    /// The last command that each node has applied since it was started.
    progress: BTreeMap<NodeId, Index>,
    snapshots: BTreeMap<NodeId, SnapshotCounts>,
    /// A panic would only stop one node, so a difference is stored for the test's thread to report.
    divergence: Option<String>,
}

#[derive(Clone, PartialEq)]
struct Applied {
    command: Vec<u8>,
    /// The hash of this command and all earlier ones.
    hash: u64,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct SnapshotCounts {
    pub(crate) taken: u64,
    pub(crate) restored: u64,
}

impl Recorder {
    pub(crate) fn new(id: NodeId, log: &Arc<AppliedLog>, gate: &Arc<Gate>) -> Self {
        log.state.lock().progress.insert(id, 0);
        Self { id, log: Arc::clone(log), gate: Arc::clone(gate), last: 0, hash: 0 }
    }

    pub(crate) fn last(&self) -> Index {
        self.last
    }
}

impl Machine for Recorder {
    type Answer = Index;

    fn apply(&mut self, index: Index, command: &[u8]) -> Index {
        self.gate.pass().expect("a state machine cannot return an error");
        let is_in_order = index > self.last;
        let mut hasher = DefaultHasher::new();
        (self.hash, index, command).hash(&mut hasher);
        self.hash = hasher.finish();
        self.last = index;

        let applied = Applied { command: command.to_vec(), hash: self.hash };
        let mut state = self.log.state.lock();
        let first = state.commands.entry(index).or_insert_with(|| applied.clone());
        if !is_in_order || *first != applied {
            state.divergence = Some(format!("node {} diverged at or before {index}", self.id));
        }
        state.progress.insert(self.id, index);
        drop(state);
        self.log.events.notify();
        index
    }

    fn snapshot(&self) -> Vec<u8> {
        self.log.state.lock().snapshots.entry(self.id).or_default().taken += 1;
        [self.last.to_le_bytes(), self.hash.to_le_bytes()].concat()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let (last, hash) = snapshot.split_at(8);
        self.last = u64::from_le_bytes(last.try_into().unwrap());
        self.hash = u64::from_le_bytes(hash.try_into().unwrap());

        let mut state = self.log.state.lock();
        let expected_hash = state.commands.get(&self.last).map(|applied| applied.hash);
        if self.last > 0 && expected_hash != Some(self.hash) {
            state.divergence = Some(format!("node {} restored a wrong snapshot", self.id));
        }
        state.progress.insert(self.id, self.last);
        state.snapshots.entry(self.id).or_default().restored += 1;
        drop(state);
        self.log.events.notify();
    }
}

impl AppliedLog {
    pub(crate) fn new(events: &Arc<Events>) -> Self {
        Self { events: Arc::clone(events), ..Self::default() }
    }

    /// Returns how many nodes have applied this index. It panics if any two nodes have diverged.
    pub(crate) fn nodes_at(&self, index: Index) -> usize {
        let state = self.state.lock();
        assert_eq!(state.divergence, None);
        state.progress.values().filter(|last| **last >= index).count()
    }

    /// Returns how many nodes have applied this command.
    pub(crate) fn nodes_with(&self, command: &[u8]) -> usize {
        let state = self.state.lock();
        let found = state.commands.iter().find(|(_, applied)| applied.command == command);
        let Some((&index, _)) = found else { return 0 };
        drop(state);
        self.nodes_at(index)
    }

    pub(crate) fn command(&self, index: Index) -> Option<Vec<u8>> {
        self.state.lock().commands.get(&index).map(|applied| applied.command.clone())
    }

    pub(crate) fn snapshots(&self, id: NodeId) -> SnapshotCounts {
        self.state.lock().snapshots.get(&id).copied().unwrap_or_default()
    }
}
