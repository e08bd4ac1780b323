//! Snapshots (section 7). A node takes one to compact its log, and a leader sends one to a follower
//! that lacks compacted entries.

use std::sync::Arc;
use std::time::Duration;

use super::Core;
use super::role::{IncomingSnapshot, Peer, Role};
use crate::log::Log;
use crate::membership::Membership;
use crate::message::Answer;
use crate::snapshot::{Piece, Snapshot};
use crate::types::{Index, NodeId, Position, Term};

impl Core {
    /// If a snapshot is due at index `applied`, returns its position and membership.
    pub fn snapshot_due(&self, applied: Index) -> Option<(Position, Arc<Membership>)> {
        let previous = self.snapshot.as_ref();
        let previous_size = previous.map_or(0, |snapshot| snapshot.bytes.len());
        let applied_bytes = self.log.bytes(0, applied);
        let new_bytes = self.log.bytes(previous.map_or(0, |snapshot| snapshot.last.index), applied);
        // Wait for as many bytes of entries as the last snapshot had, or a large state would be
        // rewritten constantly. Stagger the nodes, or they would all slow down at the same time.
        let minimum = previous_size.max(self.config.snapshot_after / 2);
        let stagger = minimum / 8 * (self.config.id % 4) as usize;
        let is_large =
            applied_bytes >= self.config.snapshot_after && new_bytes >= minimum + stagger;
        // The previous snapshot must be durable first.
        let is_due = is_large && self.is_saved(self.saves.of_snapshot());
        let last = self.log.position(applied).filter(|_| is_due)?;
        Some((last, Arc::clone(self.log.memberships_since(applied).next()?)))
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
        self.saves.snapshot();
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
    /// durable first.
    pub(super) fn on_install_snapshot(
        &mut self,
        now: Duration,
        from: NodeId,
        term: Term,
        piece: &Piece,
    ) -> (Answer, u64) {
        self.follow(now, term, Some(from));
        let last = piece.last;
        if last.index <= self.commit || self.log.position(last.index) == Some(last) {
            // The log already contains everything in the snapshot, so it can be kept.
            self.commit = self.commit.max(last.index);
            return (Answer::Have(piece.size), self.saves.of_entry(last.index));
        }
        let Role::Follower { incoming, .. } = &mut self.role else { return (Answer::No, 0) };
        if incoming.term != term || incoming.last != last {
            *incoming = IncomingSnapshot { term, last, bytes: Vec::new() };
        }
        let Some(snapshot) = piece.join(&mut incoming.bytes) else {
            return (Answer::Have(incoming.bytes.len() as u64), 0);
        };
        // The snapshot replaces the whole log, whose uncommitted entries came from another leader.
        self.saves.tail(self.commit + 1);
        self.log = Log::after(last, Arc::clone(&snapshot.members));
        self.commit = last.index;
        self.snapshot = Some(snapshot);
        (Answer::Have(piece.size), self.saves.snapshot())
    }
}
