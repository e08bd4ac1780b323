//! The writes that a disk receives, and the state that they add up to.

use borsh::{BorshDeserialize, BorshSerialize};

use crate::log::Entry;
use crate::snapshot::Snapshot;
use crate::types::{HardState, Index};

/// One write. It must be atomic, and must not overtake an earlier one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Save {
    /// The number to pass to [`Core::saved`](crate::rules::Core::saved).
    pub seq: u64,
    /// The term and the vote, if they changed.
    pub hard_state: Option<HardState>,
    /// A snapshot that replaces the whole log. Entries that are still needed are repeated in
    /// `tail`, so the disk may delete all earlier ones.
    pub snapshot: Option<Snapshot>,
    /// The new end of the log.
    pub tail: Option<Tail>,
}

/// Entries that replace everything from index `from` on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct Tail {
    pub from: Index,
    pub entries: Vec<Entry>,
}

/// The contents of a node's disk. The default is an empty disk.
///
/// [`apply`](Self::apply) defines what a [`Save`] means: a disk must do the same to its files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Stored {
    pub hard_state: HardState,
    pub snapshot: Option<Snapshot>,
    /// The entries after the snapshot.
    pub entries: Vec<Entry>,
    /// An index in this log that is known to be committed. Raft does not need it, so 0 is always
    /// correct. A node that has it stops rather than let a leader overwrite those entries.
    pub commit: Index,
}

impl Stored {
    /// Applies a save.
    pub fn apply(&mut self, save: Save) {
        self.hard_state = save.hard_state.unwrap_or(self.hard_state);
        if save.snapshot.is_some() {
            self.snapshot = save.snapshot;
            self.entries.clear();
        }
        if let Some(Tail { from, entries }) = save.tail {
            self.entries.truncate(from.saturating_sub(self.base() + 1) as usize);
            self.entries.extend(entries);
        }
    }

    /// Returns the last index that the snapshot covers, or 0.
    pub fn base(&self) -> Index {
        self.snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index)
    }
}
