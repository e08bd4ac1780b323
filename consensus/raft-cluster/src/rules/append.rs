//! Log replication (section 5.3): what a leader sends, what a follower does with it, and what the
//! leader learns from the answer.

use std::time::Duration;

use super::Core;
use super::role::{OutgoingSnapshot, Peer, Role};
use super::save::NO_SAVE;
use crate::log::{AppendError, Entry};
use crate::message::{Answer, AppendRequest, Asked, Context, Request};
use crate::quorum;
use crate::types::{Index, NodeId, Position};

/// A leader steps down if its disk completes no write for this number of election timeouts.
const HUNG_DISK_TIMEOUTS: u32 = 8;

/// A request, and the context to keep until it is answered.
type Outgoing = (Context, Request);

impl Core {
    /// Returns a leader's next message for a peer. One heartbeat and one other message can be in
    /// flight at a time, so that heartbeats do not wait for the peer's disk.
    pub(super) fn next_for_follower(&mut self, now: Duration, id: NodeId) -> Option<Outgoing> {
        let Role::Leader(leader) = &self.role else { return None };
        let peer = leader.peers.get(&id)?;
        let may_send_heartbeat = peer.beats_after < now;
        if may_send_heartbeat && peer.sent_round < leader.round {
            return self.heartbeat(now, id);
        }
        if peer.sends_after >= now {
            return None;
        }
        let last = self.log.last().index;
        let handover = leader.handover.as_ref();
        let is_successor = handover.is_some_and(|handover| handover.to == id && !handover.is_sent);
        if is_successor && peer.matched == last {
            self.timeout_now(now, id)
        } else if peer.outgoing.is_some() || peer.next <= self.log.base().index {
            self.snapshot_piece(now, id)
        } else if peer.next <= last {
            self.entries(now, id)
        } else if may_send_heartbeat && self.has_commit_to_announce(peer) {
            self.heartbeat(now, id)
        } else {
            None
        }
    }

    /// Returns whether a heartbeat would let the peer apply more entries.
    fn has_commit_to_announce(&self, peer: &Peer) -> bool {
        let can_refer_to_match = peer.matched >= self.log.base().index;
        let is_news = peer.known_commit < self.commit.min(peer.matched);
        self.config.announce_commits && can_refer_to_match && is_news
    }

    fn heartbeat(&mut self, now: Duration, id: NodeId) -> Option<Outgoing> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let peer = leader.peers.get_mut(&id)?;
        let lost_at = now.saturating_add(self.config.heartbeat / 2);
        peer.sent_round = leader.round;
        peer.beats_after = lost_at;
        // It refers to an entry that the peer has already stored, so the answer needs no disk write.
        // If that entry has been compacted, it refers to the start of the log, which always matches.
        let previous = self.log.position(peer.matched).unwrap_or_default();
        Some(self.append_request(now, lost_at, previous, Vec::new()))
    }

    /// Tells the successor in a leadership transfer to start an election.
    fn timeout_now(&mut self, now: Duration, id: NodeId) -> Option<Outgoing> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let peer = leader.peers.get_mut(&id)?;
        let lost_at = now.saturating_add(peer.pace.timeout);
        peer.sends_after = lost_at;
        leader.handover.as_mut()?.is_sent = true;
        let request = Request::TimeoutNow { term: self.hard_state.term };
        Some((self.context(now, lost_at, Asked::TimeoutNow), request))
    }

    fn snapshot_piece(&mut self, now: Duration, id: NodeId) -> Option<Outgoing> {
        let peer = self.role.peer_mut(id)?;
        let newest = self.snapshot.clone()?;
        let lost_at = peer.begin_send(&self.config, now);
        // A transfer that has begun is completed, even if there is a newer snapshot by now.
        let OutgoingSnapshot { snapshot, offset } =
            peer.outgoing.get_or_insert(OutgoingSnapshot { snapshot: newest, offset: 0 });
        let piece = snapshot.piece(*offset as usize, self.config.chunk.min(peer.pace.max_bytes));
        let asked = Asked::InstallSnapshot { last: piece.last, size: piece.size };
        let request = Request::InstallSnapshot { term: self.hard_state.term, piece };
        Some((self.context(now, lost_at, asked), request))
    }

    fn entries(&mut self, now: Duration, id: NodeId) -> Option<Outgoing> {
        let peer = self.role.peer_mut(id)?;
        let entries = self.log.batch(peer.next, self.config.batch.min(peer.pace.max_bytes))?;
        let previous = self.log.position(peer.next - 1)?;
        let lost_at = peer.begin_send(&self.config, now);
        Some(self.append_request(now, lost_at, previous, entries))
    }

    fn append_request(
        &self,
        now: Duration,
        lost_at: Duration,
        previous: Position,
        entries: Vec<Entry>,
    ) -> Outgoing {
        let commit = self.commit;
        let asked =
            Asked::Append { previous: previous.index, length: entries.len() as u64, commit };
        let request = AppendRequest { term: self.hard_state.term, previous, entries, commit };
        (self.context(now, lost_at, asked), Request::Append(request))
    }

    /// Handles a leader's entries. Returns the answer, and the save that must be durable first.
    pub(super) fn on_append(
        &mut self,
        now: Duration,
        from: NodeId,
        request: AppendRequest,
    ) -> Option<(Answer, u64)> {
        let AppendRequest { term, previous, entries, commit } = request;
        let last = previous.index + entries.len() as Index;
        let changed = self.log.append(previous, entries, self.commit);
        if changed == Err(AppendError::Committed) {
            return None;
        }
        self.follow(now, term, Some(from));
        match changed {
            Err(AppendError::Differs(next)) => return Some((Answer::Differs(next), NO_SAVE)),
            Ok(Some(first)) => self.saves.note_tail(first),
            _ => {}
        }
        // Commit only up to this request's last entry. Later ones may come from another leader.
        self.commit = self.commit.max(commit.min(last));
        Some((Answer::Yes, self.saves.of_entry(last)))
    }

    /// Handles a follower's answer to any of a leader's messages.
    pub(super) fn on_follower_reply(
        &mut self,
        now: Duration,
        id: NodeId,
        context: Context,
        answer: Answer,
    ) {
        let Some(peer) = self.role.peer_mut(id) else { return };
        peer.heard_at = peer.heard_at.max(context.sent_at);
        peer.confirmed_round = peer.confirmed_round.max(context.round);
        match (context.asked, answer) {
            (Asked::Append { previous, length, commit }, Answer::Yes) => {
                peer.note_stored(previous + length);
                peer.known_commit = peer.known_commit.max(commit.min(previous + length));
            }
            // A heartbeat refers to an entry that the peer has acknowledged, so it has lost data.
            (Asked::Append { length: 0, .. }, Answer::Differs(next)) => {
                peer.matched = 0;
                peer.known_commit = 0;
                peer.next = next;
            }
            (Asked::Append { previous, .. }, Answer::Differs(next)) => {
                let is_outdated = previous <= peer.matched || previous + 1 != peer.next;
                if is_outdated {
                    return;
                }
                peer.next = next.clamp(peer.matched + 1, previous);
            }
            (Asked::InstallSnapshot { last, size }, Answer::Have(bytes)) => {
                peer.note_received(last, bytes, size);
            }
            _ => {}
        }
        peer.answered(&self.config, now, context);
        self.forget_removed_peers();
        self.advance_commit(now);
    }

    /// Begins the next round of heartbeats, or steps down if this node can no longer do its job.
    pub(super) fn tick_as_leader(&mut self, now: Duration) {
        let election = self.config.election;
        let is_silent = |heard_at: Duration| heard_at.saturating_add(election) <= now;
        let heard_at = self.majority(|peer| peer.heard_at.as_micros() as u64);
        if is_silent(Duration::from_micros(heard_at)) {
            // Without a majority it could only keep clients waiting (dissertation, 6.2).
            return self.follow(now, self.hard_state.term, None);
        }
        let is_disk_idle = self.is_disk_idle();
        let Role::Leader(leader) = &mut self.role else { return };
        if is_disk_idle || leader.peers.is_empty() {
            leader.wrote_at = now;
        } else if leader.wrote_at.saturating_add(HUNG_DISK_TIMEOUTS * election) <= now {
            // Its disk hangs, so it cannot apply anything, but another node could.
            return self.follow(now, self.hard_state.term, None);
        }

        leader.handover.take_if(|handover| handover.ends_at <= now);
        // Stop trying to tell a removed peer of its removal if it does not answer.
        leader.peers.retain(|_, peer| peer.removed_at.is_none() || !is_silent(peer.heard_at));

        leader.round += 1;
        self.wakes_at = now.saturating_add(self.config.heartbeat);
    }

    /// Returns the highest value that a majority has reached, counting the leader as ahead of all.
    pub(super) fn majority(&self, reached: impl Fn(&Peer) -> u64) -> u64 {
        let Role::Leader(leader) = &self.role else { return 0 };
        let voters = &self.log.membership().voters;
        quorum::committed(voters, |id| leader.peers.get(&id).map_or(u64::MAX, &reached))
    }
}
