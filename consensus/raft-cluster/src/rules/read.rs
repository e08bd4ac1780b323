//! Linearizable reads that write nothing to the log (section 8; dissertation, 6.4).

use super::Core;
use super::role::Role;
use crate::error::Error;
use crate::types::{Index, Term};

/// A pending read. It may run once a majority has [confirmed](Core::confirms) the leader, and the
/// state machine has applied `index`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Read {
    pub index: Index,
    term: Term,
    /// A majority must answer a message that was sent in this round or later.
    round: u64,
}

impl Core {
    /// Begins a read.
    ///
    /// # Errors
    ///
    /// If this node does not lead.
    pub fn read(&mut self) -> Result<Read, Error> {
        let term = self.hard_state.term;
        let not_leader = Error::NotLeader { leader: self.leader() };
        let Role::Leader(leader) = &mut self.role else { return Err(not_leader) };
        leader.round += 1;
        // A new leader knows the commit index only once its own first entry is committed.
        Ok(Read { index: self.commit.max(leader.first), term, round: leader.round })
    }

    /// Returns whether the read is confirmed, or `None` if this node has lost its leadership.
    pub fn confirms(&self, read: &Read) -> Option<bool> {
        if !self.is_leader() || read.term != self.hard_state.term {
            return None;
        }
        Some(self.commit >= read.index && self.majority(|peer| peer.confirmed_round) >= read.round)
    }
}
