//! Keeps the revisions that were compacted last, for watches that have not read them yet.
//!
//! A node can apply a put and a compaction in such quick succession that no watch runs in between.
//! Without the backlog, even a watch whose client had received everything would then be canceled.
//!
//! The backlog is not in snapshots, so it differs between nodes and no command may depend on it.

use std::sync::Arc;

use imbl::OrdMap;

use super::{Change, size_of_changes};

/// This is enough for about 30,000 small changes.
const MAX_BYTES: usize = 8 << 20;

/// Consecutive revisions, which end where the store's history begins.
#[derive(Clone, Default)]
pub(super) struct Backlog {
    revisions: OrdMap<i64, Arc<[Change]>>,
    bytes: usize,
}

impl Backlog {
    /// Adds the next revision, and drops the oldest ones if the backlog is then too large.
    pub(super) fn push(&mut self, revision: i64, changes: Arc<[Change]>) {
        self.bytes += size_of_changes(&changes);
        self.revisions.insert(revision, changes);
        while self.bytes > MAX_BYTES {
            let oldest = self.oldest().expect("an empty backlog has no bytes");
            let dropped = self.revisions.remove(&oldest).expect("it was just found");
            self.bytes -= size_of_changes(&dropped);
        }
    }

    pub(super) fn oldest(&self) -> Option<i64> {
        self.revisions.get_min().map(|(revision, _)| *revision)
    }

    /// Returns the changes of `revision` and of each later revision, oldest first.
    pub(super) fn changes_from(&self, revision: i64) -> impl Iterator<Item = (i64, &[Change])> {
        self.revisions.range(revision..).map(|(revision, changes)| (*revision, &changes[..]))
    }
}
