//! Membership changes (dissertation, chapter 4) and leadership transfer (dissertation,
//! 3.10).

use std::sync::Arc;
use std::time::Duration;

use super::Core;
use super::role::{Handover, Peer, Role};
use crate::error::Error;
use crate::log::Payload;
use crate::membership::{Change, Membership};
use crate::types::{NodeId, Position};

impl Core {
    /// Appends a membership change.
    ///
    /// # Errors
    ///
    /// If this node does not lead or has committed nothing yet, another change is in progress, or
    /// no voter would be left.
    pub fn propose_change(&mut self, now: Duration, change: Change) -> Result<Position, Error> {
        if self.commit < self.active_leader()?.first {
            return Err(Error::TooSoon);
        }
        if self.log.last_change() > self.commit {
            return Err(Error::Busy);
        }
        let next = self.log.membership().changed(change)?;
        Ok(self.push_members(now, next))
    }

    /// Appends a membership, which takes effect at once.
    fn push_members(&mut self, now: Duration, members: Membership) -> Position {
        let nodes = members.nodes();
        let position = self.push(Payload::Membership(Arc::new(members)));
        if let Role::Leader(leader) = &mut self.role {
            for (_, peer) in leader.peers.iter_mut().filter(|(id, _)| !nodes.contains(id)) {
                peer.removed_at.get_or_insert(position.index);
            }
            for id in nodes.into_iter().filter(|id| *id != self.config.id) {
                let new_peer = || Peer::new(&self.config, position.index, now);
                let peer = leader.peers.entry(id).or_insert_with(new_peer);
                peer.removed_at = None;
            }
        }
        position
    }

    /// Steps down once the leader's own removal is committed.
    pub(super) fn on_commit(&mut self, now: Duration) {
        let is_change_committed = self.log.last_change() <= self.commit;
        if is_change_committed && !self.log.membership().is_voter(self.config.id) {
            self.follow(now, self.hard_state.term, None);
        }
    }

    /// Stops sending to removed peers once they know that their removal is committed. Until then
    /// they would keep asking for votes.
    pub(super) fn forget_removed_peers(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            leader
                .peers
                .retain(|_, peer| peer.removed_at.is_none_or(|index| index > peer.known_commit));
        }
    }

    /// Begins a leadership transfer. The leader rejects commands until it ends, and abandons it
    /// after an election timeout.
    ///
    /// # Errors
    ///
    /// If this node does not lead, a transfer is already in progress, or `to` is not another voter.
    pub fn transfer(&mut self, now: Duration, to: NodeId) -> Result<(), Error> {
        let is_voter = to != self.config.id && self.log.membership().is_voter(to);
        let ends_at = now.saturating_add(self.config.election);
        let leader = self.active_leader()?;
        if !is_voter {
            return Err(Error::NoVoter(to));
        }
        leader.handover = Some(Handover { to, is_sent: false, ends_at });
        Ok(())
    }
}
