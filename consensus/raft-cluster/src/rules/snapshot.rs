//! Snapshots (section 7). A node takes one to compact its log, and a leader sends one to a follower
//! that lacks compacted entries.

use std::sync::Arc;
use std::time::Duration;

use super::Core;
use super::role::{IncomingSnapshot, Peer, Role};
use super::save::NO_SAVE;
use crate::log::Log;
use crate::membership::Membership;
use crate::message::Answer;
use crate::snapshot::{Piece, Snapshot};
use crate::types::{Index, NodeId, Position, Term};

/// Nodes take their snapshots in this number of groups, or they would all slow down at once.
const STAGGER_GROUPS: u64 = 4;
/// Each group waits longer than the one before it, by the minimum distance divided by this.
const STAGGER_DIVISOR: usize = 8;

impl Core {
    /// If a snapshot is due at index `applied`, returns its position and membership.
    pub fn snapshot_due(&self, applied: Index) -> Option<(Position, Arc<Membership>)> {
        let is_previous_durable = self.is_saved(self.saves.of_snapshot());
        if !is_previous_durable || !self.has_applied_enough_for_snapshot(applied) {
            return None;
        }
        let last = self.log.position(applied)?;
        let members = self.log.memberships_since(applied).next()?;
        Some((last, Arc::clone(members)))
    }

    /// Returns whether the log is large, and has grown enough since the previous snapshot.
    fn has_applied_enough_for_snapshot(&self, applied: Index) -> bool {
        let previous = self.snapshot.as_ref();
        let previous_index = previous.map_or(0, |snapshot| snapshot.last.index);
        let previous_size = previous.map_or(0, |snapshot| snapshot.bytes.len());
        // Wait for as many bytes of entries as the previous snapshot had, or a large state would be
        // rewritten constantly.
        let minimum_distance = previous_size.max(self.config.snapshot_after / 2);
        let group = (self.config.id % STAGGER_GROUPS) as usize;
        let stagger = minimum_distance / STAGGER_DIVISOR * group;

        let is_large = self.log.bytes(0, applied) >= self.config.snapshot_after;
        let has_grown = self.log.bytes(previous_index, applied) >= minimum_distance + stagger;
        is_large && has_grown
    }

    /// Adopts this node's own snapshot and compacts the log. It keeps half of `snapshot_after`, and
    /// all entries that a peer lacks if they are smaller than the snapshot. Returns the removed
    /// data, so that the caller can free it outside of a lock.
    pub fn compact(&mut self, snapshot: Snapshot) -> Option<impl Sized + use<>> {
        // A later snapshot from the leader may have replaced the log in the meantime.
        if self.log.position(snapshot.last.index) != Some(snapshot.last) {
            return None;
        }
        let keep_bytes = self.bytes_to_keep(&snapshot);
        let entries = self.log.compact(snapshot.last.index, keep_bytes);
        self.saves.note_snapshot();
        Some((entries, self.snapshot.replace(snapshot)))
    }

    /// Returns how much of the log to keep although `snapshot` covers it.
    fn bytes_to_keep(&self, snapshot: &Snapshot) -> usize {
        let largest_backlog = self
            .role
            .peers()
            .map(Peer::will_have)
            .filter(|index| *index >= self.log.base().index)
            .map(|index| self.log.bytes(index, snapshot.last.index))
            .filter(|backlog| *backlog <= snapshot.bytes.len())
            .max();
        largest_backlog.unwrap_or(0).max(self.config.snapshot_after / 2)
    }

    /// Handles a piece of the leader's snapshot. Returns the answer, and the save that must be
    /// durable first, or `None` if the snapshot contradicts a committed entry.
    pub(super) fn on_install_snapshot(
        &mut self,
        now: Duration,
        from: NodeId,
        term: Term,
        piece: &Piece,
    ) -> Option<(Answer, u64)> {
        let last = piece.last;
        if self.log.contradicts(last, self.commit) {
            return None;
        }
        self.follow(now, term, Some(from));
        if last.index <= self.commit || self.log.position(last.index) == Some(last) {
            // The log already contains everything in the snapshot, so it can be kept.
            self.commit = self.commit.max(last.index);
            return Some((Answer::Have(piece.size), self.saves.of_entry(last.index)));
        }
        let Role::Follower { incoming, .. } = &mut self.role else {
            return Some((Answer::No, NO_SAVE));
        };
        if incoming.term != term || incoming.last != last {
            *incoming = IncomingSnapshot { term, last, bytes: Vec::new() };
        }
        let Some(snapshot) = piece.join(&mut incoming.bytes) else {
            return Some((Answer::Have(incoming.bytes.len() as u64), NO_SAVE));
        };
        // The snapshot replaces the whole log, whose uncommitted entries came from another leader.
        self.saves.note_tail(self.commit + 1);
        self.log = Log::after(last, Arc::clone(&snapshot.members));
        self.commit = last.index;
        self.snapshot = Some(snapshot);
        Some((Answer::Have(piece.size), self.saves.note_snapshot()))
    }
}
