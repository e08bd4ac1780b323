//! Tracks what must be written to the disk, and what is durable.
//!
//! The disk confirms a save, never an index. While entry 5 of term 1 is being written, it may be
//! replaced by entry 5 of term 2, and the confirmation of the first must not count for the second.

use std::collections::VecDeque;
use std::time::Duration;

use super::Core;
use super::role::Role;
use crate::stored::{Save, Tail};
use crate::types::Index;

/// Saves are numbered from 1, so this one is always durable. A reply that waits for it is sent at once.
pub(super) const NO_SAVE: u64 = 0;

impl Core {
    /// Returns the next save. Several may be in progress at once, but they must be written in
    /// order.
    pub fn take_unsaved(&mut self) -> Option<Save> {
        if !self.has_unsaved() {
            return None;
        }
        let seq = self.saves.next;
        self.saves.next += 1;
        let snapshot = self.snapshot.clone().filter(|_| self.saves.snapshot == seq);
        let from = match &snapshot {
            // A save with a snapshot also contains all later entries.
            Some(snapshot) => Some(snapshot.last.index + 1),
            None => self.saves.tails.back().filter(|tail| tail.seq == seq).map(|tail| tail.first),
        };
        let tail = from.map(|from| Tail { from, entries: self.log.between(from, Index::MAX) });
        let hard_state = (self.saves.hard_state == seq).then_some(self.hard_state);
        Some(Save { seq, hard_state, snapshot, tail })
    }

    pub(crate) fn has_unsaved(&self) -> bool {
        let Saves { next, hard_state, snapshot, ref tails, .. } = self.saves;
        hard_state == next || snapshot == next || tails.back().is_some_and(|tail| tail.seq == next)
    }

    /// Handles the disk's confirmation that save `seq`, and all earlier ones, are durable.
    pub fn saved(&mut self, now: Duration, seq: u64) {
        self.saves.saved = self.saves.saved.max(seq);
        while self.saves.tails.pop_front_if(|tail| tail.seq <= seq).is_some() {}
        match self.role {
            Role::Follower { .. } => {}
            Role::Candidate { .. } => self.count_votes(now),
            Role::Leader(ref mut leader) => {
                leader.wrote_at = now;
                self.advance_commit(now);
            }
        }
    }

    /// Returns whether no save is in progress.
    pub(super) fn is_disk_idle(&self) -> bool {
        self.saves.saved + 1 == self.saves.next
    }

    /// Returns whether save `seq` is durable.
    pub fn is_saved(&self, seq: u64) -> bool {
        seq <= self.saves.saved
    }

    /// Returns the last durable index.
    pub(crate) fn durable(&self) -> Index {
        self.saves.tails.front().map_or(self.log.last().index, |tail| tail.first - 1)
    }
}

/// Records which save contains which change.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Saves {
    /// The number of the next save, whose contents can still change.
    next: u64,
    /// The last durable save.
    saved: u64,
    /// The save that contains the current term and vote.
    hard_state: u64,
    /// The save that contains the current snapshot.
    snapshot: u64,
    /// The entries that are not durable yet. Both `first` and `seq` increase along the queue.
    tails: VecDeque<UnsavedTail>,
}

/// Save number `seq` contains the entries from `first` up to the start of the next tail.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct UnsavedTail {
    first: Index,
    seq: u64,
}

impl Saves {
    pub(super) fn new() -> Self {
        Self {
            next: 1,
            saved: NO_SAVE,
            hard_state: NO_SAVE,
            snapshot: NO_SAVE,
            tails: VecDeque::new(),
        }
    }

    /// Notes that the term or the vote has changed.
    pub(super) fn note_hard_state(&mut self) {
        self.hard_state = self.next;
    }

    /// Notes a new snapshot, and returns the save that will contain it.
    pub(super) fn note_snapshot(&mut self) -> u64 {
        self.snapshot = self.next;
        self.next
    }

    /// Notes that the entries from index `from` on have changed.
    pub(super) fn note_tail(&mut self, from: Index) {
        // Earlier saves of these entries no longer count.
        while self.tails.pop_back_if(|tail| tail.first >= from).is_some() {}
        if self.tails.back().is_none_or(|tail| tail.seq < self.next) {
            self.tails.push_back(UnsavedTail { first: from, seq: self.next });
        }
    }

    pub(super) fn of_hard_state(&self) -> u64 {
        self.hard_state
    }

    pub(super) fn of_snapshot(&self) -> u64 {
        self.snapshot
    }

    /// Returns the save that contains an entry, or [`NO_SAVE`] if the entry is already durable.
    pub(super) fn of_entry(&self, index: Index) -> u64 {
        let tails = self.tails.partition_point(|tail| tail.first <= index);
        tails.checked_sub(1).map_or(NO_SAVE, |last| self.tails[last].seq)
    }
}
