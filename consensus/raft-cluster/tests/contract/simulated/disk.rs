//! A node's simulated disk.

use std::fmt;

use raft_cluster::{Position, Save, Stored};

#[derive(Clone)]
pub(crate) struct Write(pub(crate) Save);

#[derive(Clone, Default)]
pub(crate) struct Disk {
    pub(crate) stored: Stored,
}

impl Disk {
    /// Applies a write, and checks that it neither lowers the term nor changes a vote within a term.
    pub(crate) fn apply(&mut self, Write(save): Write) {
        let before = self.stored.hard_state;
        self.stored.apply(save);
        let after = self.stored.hard_state;
        let keeps_vote = before.vote.is_none() || before.vote == after.vote;
        let is_valid = after.term > before.term || (after.term == before.term && keeps_vote);
        assert!(is_valid, "{before:?} was overwritten with {after:?}");
    }

    /// Returns whether the entry is in the log, or is covered by the snapshot.
    pub(crate) fn contains(&self, position: Position) -> bool {
        let Some(offset) = position.index.checked_sub(self.stored.base() + 1) else { return true };
        self.stored.entries.get(offset as usize).is_some_and(|entry| entry.term == position.term)
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
