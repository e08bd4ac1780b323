//! The Raft log in memory, including the repair of a log that has diverged (section 5.3).

use std::collections::VecDeque;
use std::iter::once;
use std::mem;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::membership::Membership;
use crate::types::{Index, Position, Term};

/// The approximate size of an entry in a message, without its command.
const ENTRY_OVERHEAD_BYTES: usize = 64;

/// A log entry. Cloning it is cheap, because the payload is shared.
#[derive(Debug, Clone, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct Entry {
    pub term: Term,
    pub payload: Payload,
}

/// The contents of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub enum Payload {
    /// A new leader's first entry. Committing it also commits all earlier ones (section 8).
    Empty,
    /// A command for the state machine.
    Command(Arc<[u8]>),
    /// A new membership. It takes effect as soon as it is in the log, even uncommitted (section 6).
    Membership(Arc<Membership>),
}

/// A sequence of entries. A prefix may have been compacted, which means replaced by a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Log {
    /// The last compacted entry, or the default position if there is none.
    base: Position,
    /// Element `i` has index `base.index + 1 + i`. Terms never decrease.
    entries: VecDeque<Slot>,
    /// The total size of the compacted entries.
    compacted_bytes: u64,
    /// The membership at the base and after each change, so that the log need not be searched.
    members: Vec<MembershipChange>,
}

/// A membership, and the index from which it applies.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct MembershipChange {
    index: Index,
    members: Arc<Membership>,
}

/// An entry with a running total of sizes, which gives the size of any range in constant time.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Slot {
    entry: Entry,
    end: u64,
}

/// Why entries were not appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendError {
    /// The previous entry is different or missing. The leader should retry from this index, which
    /// skips a whole term at a time (end of section 5.3).
    Differs(Index),
    /// They contradict a committed entry, so two nodes led in one term or a disk has lost data.
    Committed,
}

impl Log {
    /// Returns an empty log that begins after `base`, with the given membership.
    pub fn after(base: Position, members: Arc<Membership>) -> Self {
        let members = vec![MembershipChange { index: base.index, members }];
        Self { base, entries: VecDeque::new(), compacted_bytes: 0, members }
    }

    /// Returns the last compacted entry.
    pub fn base(&self) -> Position {
        self.base
    }

    /// Returns the position of the last entry, or the base if there is none.
    pub fn last(&self) -> Position {
        let index = self.base.index + self.entries.len() as Index;
        Position { term: self.entries.back().map_or(self.base.term, |slot| slot.entry.term), index }
    }

    /// Returns the term at an index, or `None` if that is before the base or after the end.
    pub fn term(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        Some(self.entry(index)?.term)
    }

    /// Returns the position at an index, or `None` if that is before the base or after the end.
    pub fn position(&self, index: Index) -> Option<Position> {
        Some(Position { term: self.term(index)?, index })
    }

    /// Returns the entry at an index, if the log contains it.
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        Some(&self.entries.get(self.offset(index)?)?.entry)
    }

    /// Returns the index of the last membership change, or the base if that has been compacted.
    pub fn last_change(&self) -> Index {
        self.members[self.members.len() - 1].index
    }

    /// Returns the current membership. It depends only on the log, so truncating a change undoes
    /// it.
    pub fn membership(&self) -> &Arc<Membership> {
        &self.members[self.members.len() - 1].members
    }

    /// Returns the membership at `index`, followed by all later ones.
    pub fn memberships_since(&self, index: Index) -> impl Iterator<Item = &Arc<Membership>> {
        let later = self.members.partition_point(|change| change.index <= index);
        self.members[later.saturating_sub(1)..].iter().map(|change| &change.members)
    }

    /// Appends an entry, and returns its position.
    pub fn push(&mut self, entry: Entry) -> Position {
        let position = Position { term: entry.term, index: self.last().index + 1 };
        if let Payload::Membership(members) = &entry.payload {
            let members = Arc::clone(members);
            self.members.push(MembershipChange { index: position.index, members });
        }
        let end = self.end_of(position.index - 1) + entry.size() as u64;
        self.entries.push_back(Slot { entry, end });
        position
    }

    /// Appends a leader's entries after `previous`, and returns the first index that changed.
    /// Entries that already match are left alone, along with those after them, because a delayed
    /// message must not truncate what a newer one has appended.
    ///
    /// # Errors
    ///
    /// If this log does not contain `previous`, or they contradict an entry up to `committed`.
    pub fn append(
        &mut self,
        previous: Position,
        entries: Vec<Entry>,
        committed: Index,
    ) -> Result<Option<Index>, AppendError> {
        let positions = (previous.index + 1..).zip(&entries);
        let positions = positions.map(|(index, entry)| Position { term: entry.term, index });
        if once(previous).chain(positions).any(|position| self.contradicts(position, committed)) {
            return Err(AppendError::Committed);
        }
        self.check_previous(previous, committed)?;
        let present = self.count_present(previous.index + 1, &entries);
        if present == entries.len() {
            return Ok(None);
        }
        let first = previous.index + 1 + present as Index;
        self.truncate(first);
        for entry in entries.into_iter().skip(present) {
            self.push(entry);
        }
        Ok(Some(first))
    }

    /// Returns whether a leader's entry certainly differs from one here that is `committed`.
    pub(crate) fn contradicts(&self, theirs: Position, committed: Index) -> bool {
        if theirs.index > committed {
            return false;
        }
        match self.term(theirs.index) {
            Some(own_term) => theirs.term != own_term,
            // The entry has been compacted, but terms never decrease along a log.
            None => theirs.term > self.base.term,
        }
    }

    /// Checks that this log matches the leader's up to `previous`.
    fn check_previous(&self, previous: Position, committed: Index) -> Result<(), AppendError> {
        // Compacted entries were committed, so they match every leader's.
        if previous.index <= self.base.index || self.term(previous.index) == Some(previous.term) {
            return Ok(());
        }
        let next = match self.term(previous.index) {
            None => self.last().index + 1,
            Some(term) => self.first_of(term).max(committed + 1),
        };
        Err(AppendError::Differs(next))
    }

    /// Counts the leading `entries`, which begin at index `from`, that the log has or has compacted.
    fn count_present(&self, from: Index, entries: &[Entry]) -> usize {
        let is_present = |(entry, index): &(&Entry, Index)| {
            *index < self.base.index || self.term(*index) == Some(entry.term)
        };
        entries.iter().zip(from..).take_while(is_present).count()
    }

    /// Removes the entries from index `from` on, and undoes their membership changes.
    fn truncate(&mut self, from: Index) {
        self.entries.truncate((from - self.base.index - 1) as usize);
        self.members.retain(|change| change.index < from);
    }

    /// Returns the first index of a term.
    fn first_of(&self, term: Term) -> Index {
        self.base.index + 1 + self.entries.partition_point(|slot| slot.entry.term < term) as Index
    }

    /// Returns as many entries from `from` on as fit into `bytes`, but at least one if there is
    /// one. Returns `None` if they have been compacted.
    pub fn batch(&self, from: Index, bytes: usize) -> Option<Vec<Entry>> {
        let start = self.offset(from)?;
        let limit = self.end_of(from - 1).saturating_add(bytes as u64);
        // These entries are cloned anyway, so a scan is cheaper than a binary search of the log.
        let rest = self.entries.iter().skip(start);
        let fit = rest.take_while(|slot| slot.end <= limit).count();
        Some(self.range(start, start + fit.max(1)))
    }

    /// Returns the entries from `from` through `upto` that the log contains.
    pub fn between(&self, from: Index, upto: Index) -> Vec<Entry> {
        let offset = |index: Index| index.saturating_sub(self.base.index + 1) as usize;
        self.range(offset(from), offset(upto.saturating_add(1)))
    }

    fn range(&self, start: usize, end: usize) -> Vec<Entry> {
        let end = end.min(self.entries.len());
        self.entries.range(start.min(end)..end).map(|slot| slot.entry.clone()).collect()
    }

    /// Returns the size of the entries after `after`, through `upto`.
    pub fn bytes(&self, after: Index, upto: Index) -> usize {
        self.end_of(upto).saturating_sub(self.end_of(after)) as usize
    }

    /// Returns the total size of all entries through `index`, including the compacted ones.
    fn end_of(&self, index: Index) -> u64 {
        match self.offset(index.min(self.base.index + self.entries.len() as Index)) {
            Some(offset) => self.entries[offset].end,
            None => self.compacted_bytes,
        }
    }

    /// Removes the entries through `upto`, except for the last `keep_bytes` of them. Returns them,
    /// so that the caller can free them outside of a lock.
    pub fn compact(&mut self, upto: Index, keep_bytes: usize) -> Option<impl Sized + use<>> {
        let removable_end = self.end_of(upto).saturating_sub(keep_bytes as u64);
        let count = self.entries.partition_point(|slot| slot.end <= removable_end);
        if count == 0 {
            return None;
        }
        let last = &self.entries[count - 1];
        self.base = Position { term: last.entry.term, index: self.base.index + count as Index };
        self.compacted_bytes = last.end;
        self.compact_members();
        let rest = self.entries.split_off(count);
        Some(mem::replace(&mut self.entries, rest))
    }

    /// Forgets all memberships up to the base, except for the one that applies there.
    fn compact_members(&mut self) {
        let later = self.members.partition_point(|change| change.index <= self.base.index);
        self.members.drain(..later - 1);
        self.members[0].index = self.base.index;
    }

    /// Returns the offset of an index in `entries`, or `None` if it has been compacted.
    fn offset(&self, index: Index) -> Option<usize> {
        index.checked_sub(self.base.index + 1).map(|offset| offset as usize)
    }
}

impl Entry {
    /// Returns the entry's approximate size in a message.
    pub fn size(&self) -> usize {
        match &self.payload {
            Payload::Empty | Payload::Membership(_) => ENTRY_OVERHEAD_BYTES,
            Payload::Command(bytes) => ENTRY_OVERHEAD_BYTES + bytes.len(),
        }
    }
}
