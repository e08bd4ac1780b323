//! Commits the entries that a majority has stored, and hands them to the state machine.

use std::time::Duration;

use super::Core;
use super::role::Role;
use crate::log::Entry;
use crate::quorum;
use crate::snapshot::Snapshot;
use crate::types::Index;

/// What the state machine must apply next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// A snapshot to restore first.
    pub snapshot: Option<Snapshot>,
    /// The index of the first entry.
    pub first: Index,
    pub entries: Vec<Entry>,
}

impl Core {
    /// Commits what a majority has stored, if the last of those entries is from this term. An entry
    /// from an earlier term can still be overwritten, even if a majority has it (figure 8).
    pub(super) fn advance_commit(&mut self, now: Duration) {
        let Role::Leader(leader) = &self.role else { return };
        let own = self.durable();
        let replicated = quorum::committed(&self.log.membership().voters, |id| match id {
            id if id == self.config.id => own,
            id => leader.peers.get(&id).map_or(0, |peer| peer.matched),
        });
        if replicated > self.commit && replicated >= leader.first {
            self.commit = replicated;
            self.on_commit(now);
        }
    }

    /// Returns the last index that may be applied, which must be committed and locally durable.
    pub(crate) fn ready(&self) -> Index {
        // A node that remembered the commit index after a crash, but not the term in which it
        // learned it, could follow an older leader that contradicts it.
        if !self.is_saved(self.saves.of_hard_state()) {
            return 0;
        }
        let ready = self.commit.min(self.durable());
        // The log has been replaced by a snapshot that is not durable yet.
        if ready < self.log.base().index { 0 } else { ready }
    }

    /// Returns what to apply after index `applied`, with at most `max_entries` entries.
    pub fn committed(&self, applied: Index, max_entries: usize) -> Committed {
        let base = self.log.base().index;
        let ready = self.ready();
        // Compacted entries can only be applied by restoring the snapshot, once that is durable.
        let must_restore = applied < base && base <= ready;
        let snapshot = if must_restore { self.snapshot.clone() } else { None };
        let applied = snapshot.as_ref().map_or(applied, |snapshot| snapshot.last.index);
        let last = ready.min(applied.saturating_add(max_entries as Index));
        let entries = self.log.between(applied + 1, last);
        Committed { snapshot, first: applied + 1, entries }
    }
}

impl Committed {
    /// Returns the last index that will have been applied afterwards.
    pub fn last(&self) -> Index {
        self.first + self.entries.len() as Index - 1
    }
}
