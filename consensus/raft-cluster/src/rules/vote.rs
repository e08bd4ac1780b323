//! Terms and elections (sections 5.1 and 5.2), with a pre-vote before each election (dissertation,
//! 9.6).

use std::collections::BTreeMap;
use std::time::Duration;

use super::Core;
use super::role::{Leader, Peer, Role};
use crate::log::Payload;
use crate::message::{Answer, Asked, Ballot, Context, Request, VoteRequest};
use crate::quorum::is_majority;
use crate::types::{HardState, NodeId, Term};

impl Core {
    /// Returns whether this node may start an election. That includes a voter whose removal may be
    /// uncommitted, because its log may be needed to commit it (dissertation, 4.2.2).
    pub(super) fn may_lead(&self) -> bool {
        self.log.memberships_since(self.commit).any(|members| members.is_voter(self.config.id))
    }

    /// Becomes a candidate. Unless this is a pre-vote, it enters a new term and votes for itself.
    pub(super) fn campaign(&mut self, now: Duration, ballot: Ballot) {
        if ballot != Ballot::PreVote {
            let step =
                fastrand::Rng::with_seed(self.config.seed).u64(1..=self.config.max_term_step);
            let term = self.hard_state.term + step;
            self.hard_state = HardState { term, vote: Some(self.config.id) };
            self.saves.note_hard_state();
        }
        self.role = Role::Candidate { ballot, votes: BTreeMap::new(), asked: BTreeMap::new() };
        self.reset_election_timer(now);
        self.count_votes(now);
    }

    /// Starts an election if this node's leader asks for it.
    pub(super) fn on_timeout_now(&mut self, now: Duration, from: NodeId, term: Term) -> Answer {
        let is_asked = term == self.hard_state.term && self.leader() == Some(from);
        if !is_asked || !self.may_lead() {
            return Answer::No;
        }
        self.campaign(now, Ballot::Handed);
        Answer::Yes
    }

    /// Returns a candidate's request for a peer. A new term is announced only once it is durable.
    /// Otherwise the candidate could crash and return in the same term, with a shorter log than it
    /// claimed.
    pub(super) fn ask_for_vote(
        &mut self,
        now: Duration,
        peer: NodeId,
    ) -> Option<(Context, Request)> {
        let own_term = self.hard_state.term;
        let last = self.log.last();
        let is_term_saved = self.is_saved(self.saves.of_hard_state());
        let Role::Candidate { ballot, asked, .. } = &mut self.role else { return None };
        let is_pre_vote = *ballot == Ballot::PreVote;
        let may_ask = peer != self.config.id && self.log.membership().is_voter(peer);
        let may_announce_term = is_term_saved || is_pre_vote;
        let is_already_asked = asked.get(&peer).is_some_and(|retry_after| *retry_after >= now);
        if !may_ask || !may_announce_term || is_already_asked {
            return None;
        }
        // The peer is not asked again unless the request is reported as lost.
        asked.insert(peer, Duration::MAX);

        let term = if is_pre_vote { own_term + 1 } else { own_term };
        let request = VoteRequest { term, last, ballot: *ballot };
        let context = self.context(now, Duration::MAX, Asked::Vote(request.ballot));
        Some((context, Request::Vote(request)))
    }

    /// Decides whether to grant a vote or a pre-vote. A pre-vote changes nothing on this node.
    pub(super) fn on_vote(&mut self, now: Duration, from: NodeId, request: VoteRequest) -> Answer {
        let VoteRequest { term, last, ballot } = request;
        let has_live_leader = ballot != Ballot::Handed && self.has_live_leader(now);
        if has_live_leader || term < self.hard_state.term {
            return Answer::No;
        }
        if ballot == Ballot::PreVote {
            let would_grant = term > self.hard_state.term && last >= self.log.last();
            return if would_grant { Answer::Yes } else { Answer::No };
        }
        if term > self.hard_state.term {
            self.follow(now, term, None);
        }
        let is_free = self.hard_state.vote.is_none_or(|vote| vote == from);
        if !is_free || last < self.log.last() {
            return Answer::No;
        }
        if self.hard_state.vote.is_none() {
            self.hard_state.vote = Some(from);
            self.saves.note_hard_state();
        }
        // Give the candidate time to win.
        self.reset_election_timer(now);
        Answer::Yes
    }

    /// Returns whether this node has heard from a leader too recently to vote (dissertation,
    /// 4.2.3). This keeps a removed or partitioned node from disrupting the cluster.
    fn has_live_leader(&self, now: Duration) -> bool {
        match &self.role {
            Role::Leader(_) => true,
            Role::Candidate { .. } => false,
            Role::Follower { loyal_until, .. } => now < *loyal_until,
        }
    }

    /// Records a peer's answer, unless it is about another kind of ballot than the current one.
    pub(super) fn on_vote_reply(
        &mut self,
        now: Duration,
        peer: NodeId,
        about: Ballot,
        answer: Answer,
    ) {
        if let Role::Candidate { ballot, votes, .. } = &mut self.role
            && *ballot == about
        {
            votes.insert(peer, answer == Answer::Yes);
            self.count_votes(now);
        }
    }

    /// With a majority, moves on from a pre-vote to the election, or from an election to leading.
    pub(super) fn count_votes(&mut self, now: Duration) {
        let Role::Candidate { ballot, votes, .. } = &self.role else { return };
        let is_pre_vote = *ballot == Ballot::PreVote;
        let is_own_vote_saved = is_pre_vote || self.is_saved(self.saves.of_hard_state());
        let has_granted = |id| match id {
            id if id == self.config.id => is_own_vote_saved,
            id => votes.get(&id) == Some(&true),
        };
        // A candidate that has lost waits for its timeout, because there may be no winner.
        if is_majority(&self.log.membership().voters, has_granted) {
            if is_pre_vote { self.campaign(now, Ballot::Real) } else { self.become_leader(now) }
        }
    }

    fn become_leader(&mut self, now: Duration) {
        let first = self.log.last().index + 1;
        let others = self.log.membership().nodes().into_iter().filter(|id| *id != self.config.id);
        let peers = others.map(|id| (id, Peer::new(&self.config, first, now))).collect();
        self.role = Role::Leader(Leader { peers, first, round: 0, handover: None, wrote_at: now });
        self.wakes_at = now.saturating_add(self.config.heartbeat);
        // Entries of earlier terms are committed along with one of this term (sections 5.4.2 and
        // 8).
        self.push(Payload::Empty);
        self.advance_commit(now);
    }

    /// Becomes a follower in the current term, or in a later one. `from` is the leader whose message
    /// has caused this, or `None` if no leader is known.
    pub(super) fn follow(&mut self, now: Duration, term: Term, from: Option<NodeId>) {
        if term > self.hard_state.term {
            // A new term has no vote yet.
            self.hard_state = HardState { term, vote: None };
            self.saves.note_hard_state();
        }
        let was_follower = matches!(self.role, Role::Follower { .. });
        if !was_follower {
            self.role = Role::follower(now);
        }
        // A later term alone does not reset the timer, or a candidate that cannot win could keep
        // all others from trying.
        if !was_follower || from.is_some() {
            self.reset_election_timer(now);
        }
        if let Role::Follower { leader, loyal_until, .. } = &mut self.role {
            *leader = from;
            if from.is_some() {
                *loyal_until = now.saturating_add(self.config.election);
            }
        }
    }
}
