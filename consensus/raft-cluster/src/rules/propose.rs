//! Appends commands to a leader's log. The entry that is later committed at the same index shows
//! whether a command has succeeded.

use std::sync::Arc;

use super::Core;
use super::role::{Leader, Role};
use crate::error::Error;
use crate::log::{Entry, Payload};
use crate::types::{Position, Term};

impl Core {
    /// Appends a command to the log, and returns its position.
    ///
    /// # Errors
    ///
    /// If this node does not lead or is transferring leadership, or too many entries are
    /// uncommitted. Also if the command is too large for a message, because it would block all
    /// later entries.
    pub fn propose(&mut self, command: Arc<[u8]>) -> Result<Position, Error> {
        self.active_leader()?;
        if command.len() > self.config.uncommitted {
            return Err(Error::TooLong(command.len()));
        }
        let waiting = self.log.bytes(self.commit, self.log.last().index);
        if waiting >= self.config.uncommitted {
            return Err(Error::Full);
        }
        Ok(self.push(Payload::Command(command)))
    }

    /// Checks that `term` is this node's current term.
    ///
    /// Call this before you propose a command on behalf of another node. That node then knows that
    /// the command has failed as soon as it applies an entry of a later term without having seen it.
    ///
    /// # Errors
    ///
    /// If the node is in another term.
    pub fn check_term(&self, term: Term) -> Result<(), Error> {
        if term == self.term() { Ok(()) } else { Err(Error::NotLeader { leader: self.leader() }) }
    }

    /// Returns the leader's state, unless this node does not lead or is transferring leadership.
    pub(super) fn active_leader(&mut self) -> Result<&mut Leader, Error> {
        let leader = self.leader();
        match &mut self.role {
            Role::Leader(Leader { handover: Some(_), .. }) => Err(Error::HandingOver),
            Role::Leader(leader) => Ok(leader),
            _ => Err(Error::NotLeader { leader }),
        }
    }

    /// Appends an entry of the current term.
    pub(super) fn push(&mut self, payload: Payload) -> Position {
        let position = self.log.push(Entry { term: self.hard_state.term, payload });
        self.saves.note_tail(position.index);
        position
    }
}
