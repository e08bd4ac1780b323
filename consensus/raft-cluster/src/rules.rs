//! The rules of Raft, without threads, clock, disk or network. You tell a [`Core`] what has
//! happened, and then ask it what to write, send and apply.
//!
//! | Event | Then ask |
//! |---|---|
//! | [`Core::tick`], at [`Core::deadline`] | |
//! | [`Core::propose`], [`Core::propose_change`] | [`Core::committed`] |
//! | [`Core::read`] | [`Core::confirms`] |
//! | [`Core::handle`]: a request | [`Core::is_saved`], for the reply |
//! | [`Core::on_reply`], [`Core::on_lost`] | [`Core::next_for`] each of [`Core::peers`] |
//! | [`Core::saved`]: a finished write | [`Core::take_unsaved`] |

mod append;
mod commit;
mod members;
mod propose;
mod read;
mod role;
mod save;
mod snapshot;
mod vote;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::config::{Config, ConfigError};
use crate::log::Log;
use crate::message::{Answer, Asked, Ballot, Context, Reply, Request};
use crate::snapshot::Snapshot;
use crate::stored::Stored;
use crate::types::{HardState, Index, NodeId, Position, Term};
use role::Role;
use save::{NO_SAVE, Saves};

pub use commit::Committed;
pub use read::Read;
pub use role::RoleName;

/// The Raft state of one node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Core {
    config: Config,
    hard_state: HardState,
    log: Log,
    /// The newest snapshot, for peers that lack compacted entries.
    snapshot: Option<Snapshot>,
    /// The commit index. Entries up to here will never change on any node.
    commit: Index,
    saves: Saves,
    role: Role,
    /// When a leader sends its next heartbeat, or another node starts an election.
    wakes_at: Duration,
}

impl Core {
    /// Creates a node from the state that was `stored` on its disk.
    ///
    /// # Errors
    ///
    /// If the configuration is invalid.
    pub fn new(config: Config, stored: Stored, now: Duration) -> Result<Self, ConfigError> {
        config.check()?;
        let Stored { hard_state, snapshot, entries, commit } = stored;
        let mut log = match &snapshot {
            Some(Snapshot { last, members, .. }) => Log::after(*last, Arc::clone(members)),
            None => Log::after(Position::default(), Arc::clone(&config.founders)),
        };
        for entry in entries {
            log.push(entry);
        }
        let mut core = Self {
            config,
            hard_state,
            commit: commit.max(log.base().index),
            log,
            snapshot,
            saves: Saves::new(),
            role: Role::follower(now),
            wakes_at: now,
        };
        core.reset_election_timer(now);
        Ok(core)
    }

    /// Restarts the election timeout. Its length is random, so that two nodes seldom start an
    /// election at the same time.
    fn reset_election_timer(&mut self, now: Duration) {
        let mut rng = fastrand::Rng::with_seed(self.config.seed);
        let election = self.config.election.as_micros() as u64;
        let time = Duration::from_micros(rng.u64(election..2 * election));
        self.wakes_at = now.saturating_add(time);
        self.config.seed = rng.u64(..);
    }

    // Events.

    /// Returns when [`tick`](Self::tick) must be called next, or `None` if there is no timer.
    pub fn deadline(&self) -> Option<Duration> {
        // A node without a vote never starts an election.
        (self.is_leader() || self.may_lead()).then_some(self.wakes_at)
    }

    /// Handles a timer, if one has expired by `now`.
    pub fn tick(&mut self, now: Duration) {
        if self.deadline().is_some_and(|deadline| deadline <= now) {
            match self.role {
                Role::Leader(_) => self.tick_as_leader(now),
                // A pre-vote shows whether it could win, without disturbing the other nodes.
                _ => self.campaign(now, Ballot::PreVote),
            }
        }
    }

    /// Handles a request. Returns the reply, and the save that must be [durable](Self::is_saved)
    /// before the reply is sent. Returns `None` if the request contradicts what this node knows,
    /// which means that two nodes share an ID or a disk has lost data. The node should then stop.
    pub fn handle(
        &mut self,
        now: Duration,
        from: NodeId,
        request: Request,
    ) -> Option<(Reply, u64)> {
        let term = request.term();
        let is_second_leader =
            term == self.hard_state.term && self.leader().is_some_and(|leader| leader != from);
        let (answer, save) = match request {
            Request::Vote(request) => (self.on_vote(now, from, request), NO_SAVE),
            Request::TimeoutNow { .. } => (self.on_timeout_now(now, from, term), NO_SAVE),
            _ if term < self.hard_state.term => (Answer::No, NO_SAVE),
            _ if is_second_leader => return None,
            Request::Append(request) => self.on_append(now, from, request)?,
            Request::InstallSnapshot { piece, .. } => {
                self.on_install_snapshot(now, from, term, &piece)?
            }
        };
        let reply = Reply { term: self.hard_state.term, answer };
        // Every reply reveals the term, and maybe a vote, so those must be durable too.
        Some((reply, save.max(self.saves.of_hard_state())))
    }

    /// Returns the nodes for which [`next_for`](Self::next_for) may have a request.
    pub fn peers(&self) -> Vec<NodeId> {
        match &self.role {
            Role::Follower { .. } => Vec::new(),
            Role::Candidate { .. } => self.log.membership().nodes().into_iter().collect(),
            Role::Leader(leader) => leader.peers.keys().copied().collect(),
        }
    }

    /// Returns the next request for a peer, and the context to keep until it is answered. After
    /// every event, call this until it returns `None`.
    pub fn next_for(&mut self, now: Duration, peer: NodeId) -> Option<(Context, Request)> {
        match self.role {
            Role::Follower { .. } => None,
            Role::Candidate { .. } => self.ask_for_vote(now, peer),
            Role::Leader(_) => self.next_for_follower(now, peer),
        }
    }

    fn context(&self, now: Duration, lost_at: Duration, asked: Asked) -> Context {
        let round = if let Role::Leader(leader) = &self.role { leader.round } else { 0 };
        Context { term: self.hard_state.term, sent_at: now, lost_at, round, asked }
    }

    /// Handles a reply, together with the context of its request.
    pub fn on_reply(&mut self, now: Duration, peer: NodeId, context: Context, reply: Reply) {
        if reply.term > self.hard_state.term {
            self.follow(now, reply.term, None);
        }
        // A reply to a request from an earlier term is obsolete.
        if context.term == self.hard_state.term {
            match context.asked {
                Asked::Vote(ballot) => self.on_vote_reply(now, peer, ballot, reply.answer),
                _ => self.on_follower_reply(now, peer, context, reply.answer),
            }
        }
    }

    /// Handles the loss of a request or its reply. The request is sent again after a pause.
    pub fn on_lost(&mut self, now: Duration, peer: NodeId, context: Context) {
        if context.term != self.hard_state.term {
            return;
        }
        let again = now.saturating_add(self.config.heartbeat / 2);
        match &mut self.role {
            Role::Follower { .. } => {}
            Role::Candidate { asked, .. } => _ = asked.insert(peer, again),
            Role::Leader(leader) => {
                if let Some(peer) = leader.peers.get_mut(&peer)
                    && let Some(timer) = peer.timer_of(context)
                {
                    *timer = again;
                }
            }
        }
    }

    // Accessors.

    /// Returns this node's ID.
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// Returns the latest term that this node has seen.
    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    /// Returns this node's role.
    pub fn role(&self) -> RoleName {
        match &self.role {
            Role::Leader(_) => RoleName::Leader,
            Role::Candidate { .. } => RoleName::Candidate,
            Role::Follower { .. } if self.may_lead() => RoleName::Follower,
            Role::Follower { .. } => RoleName::Learner,
        }
    }

    /// Returns the node that this node believes to lead in its term.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Leader(_) => Some(self.config.id),
            Role::Candidate { .. } => None,
            Role::Follower { leader, .. } => *leader,
        }
    }

    /// Returns whether this node believes that it leads.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns the log, including entries that are not durable yet.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the commit index, as far as this node knows it.
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// On a leader, returns the last entry that each peer is known to have stored.
    pub fn matched(&self) -> BTreeMap<NodeId, Index> {
        match &self.role {
            Role::Leader(leader) => {
                leader.peers.iter().map(|(id, peer)| (*id, peer.matched)).collect()
            }
            Role::Follower { .. } | Role::Candidate { .. } => BTreeMap::new(),
        }
    }
}
