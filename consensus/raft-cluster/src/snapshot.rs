//! Snapshots, and the pieces in which they are sent and stored.

use std::fmt;
use std::mem;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::membership::Membership;
use crate::types::Position;

/// The state after some prefix of the log, which it replaces.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The last entry that it covers.
    pub last: Position,
    /// The membership at that entry.
    pub members: Arc<Membership>,
    /// The serialized state machine.
    pub bytes: Arc<[u8]>,
}

/// A part of a snapshot that is small enough for one message or record.
#[derive(Debug, Clone, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct Piece {
    pub last: Position,
    pub members: Arc<Membership>,
    /// The size of the whole snapshot.
    pub size: u64,
    /// Where this piece begins in the snapshot.
    pub offset: u64,
    pub bytes: Vec<u8>,
}

impl Snapshot {
    /// Returns the piece that begins at `offset` and has at most `max_bytes`.
    pub fn piece(&self, offset: usize, max_bytes: usize) -> Piece {
        let end = self.bytes.len().min(offset + max_bytes);
        Piece {
            last: self.last,
            members: Arc::clone(&self.members),
            size: self.bytes.len() as u64,
            offset: offset as u64,
            bytes: self.bytes[offset..end].to_vec(),
        }
    }
}

impl Piece {
    /// Appends this piece to the bytes `received` so far, and returns the snapshot if it is now
    /// complete. If an earlier piece is missing, nothing changes.
    pub fn join(&self, received: &mut Vec<u8>) -> Option<Snapshot> {
        if self.offset > received.len() as u64 {
            return None;
        }
        received.truncate(self.offset as usize);
        received.extend(&self.bytes);
        if received.len() as u64 != self.size {
            return None;
        }
        let bytes = mem::take(received).into();
        Some(Snapshot { last: self.last, members: Arc::clone(&self.members), bytes })
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Snapshot up to {} of {} bytes", self.last, self.bytes.len())
    }
}
