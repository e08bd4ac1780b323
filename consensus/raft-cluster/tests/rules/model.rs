//! The actions of the model.
//!
//! For each state, stateright asks a [`Scenario`] which actions are possible, and applies each of
//! them to a copy of that state. Timeouts, crashes, retries and membership changes use up a
//! [`Budget`], which keeps the number of states finite.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_cluster::log::{Entry, Payload};
use raft_cluster::message::{self, Ballot, Context};
use raft_cluster::rules::Core;
use raft_cluster::{Config, HardState, NodeId, Stored};
use stateright::{Model, Property};

use crate::properties;
use crate::state::{
    Budget, HeldReply, History, NOW, Node, RequestId, SentReply, SentRequest, State,
};
use crate::{InitialDisk, Scenario};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    DeliverRequest(RequestId),
    DeliverReply(u64),
    TimeOut(NodeId),
    Propose(NodeId),
    Change(NodeId),
    /// A leader concludes that its message to a peer was lost.
    Retry(NodeId, NodeId),
    Saved(NodeId),
    Crash(NodeId),
    Restart(NodeId),
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let node = |index: usize| {
            let disk = self.disks.get(index).map_or_else(Stored::default, |disk| disk.stored());
            Arc::new(Node { core: None, disk, write: None, held: BTreeMap::new(), incarnation: 0 })
        };
        let budget = Budget {
            timeouts: self.timeouts.to_vec(),
            changes: u8::from(self.change.is_some()),
            crashes: self.crashes,
            retries: self.retries,
        };
        let mut state = State {
            nodes: (0..self.nodes as usize).map(node).collect(),
            requests: Arc::new(BTreeMap::new()),
            replies: Arc::new(BTreeMap::new()),
            history: Arc::new(History::default()),
            budget,
            slow_disks: false,
        };
        for id in 1..=self.nodes {
            self.boot(&mut state, id);
        }
        if let Some(leader) = self.initial_leader {
            settle(&mut state, leader);
        }
        state.slow_disks = self.slow_disks;
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (id, node) in (1..).zip(&state.nodes) {
            match &node.core {
                None => actions.push(Action::Restart(id)),
                Some(core) => self.actions_of(state, node, core, actions),
            }
        }
        for (request_id, sent) in &*state.requests {
            let receiver = state.node(sent.to);
            // A second reply would wait for the same save as the first.
            if receiver.core.is_some() && !receiver.held.contains_key(request_id) {
                actions.push(Action::DeliverRequest(*request_id));
            }
        }
        actions.extend(state.replies.keys().map(|key| Action::DeliverReply(*key)));
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::DeliverRequest(request_id) => deliver_request(&mut state, request_id),
            Action::DeliverReply(key) => deliver_reply(&mut state, last.replies[&key]),
            Action::TimeOut(id) => self.time_out(&mut state, id),
            Action::Propose(id) => propose(&mut state, id),
            Action::Change(id) => {
                let is_accepted = self.change(&mut state, id);
                return is_accepted.then_some(state);
            }
            Action::Retry(id, peer) => retry(&mut state, id, peer),
            Action::Saved(id) => state.saved(id),
            Action::Crash(id) => state.crash(id),
            Action::Restart(id) => self.boot(&mut state, id),
        }
        Some(state)
    }

    fn within_boundary(&self, state: &State) -> bool {
        state.cores().all(|(_, core)| {
            core.term() <= self.max_term && core.log().last().index <= self.max_index
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::all(self)
    }
}

impl Scenario {
    fn core(self, id: NodeId, disk: Stored) -> Core {
        let mut config = Config::new(id, 1..=self.nodes).unwrap();
        config.seed = 0;
        // Each entry gets its own message, so that they can be lost individually.
        config.batch = 1;
        Core::new(config, disk, NOW).unwrap()
    }

    fn boot(self, state: &mut State, id: NodeId) {
        let disk = state.node(id).disk.clone();
        state.boot(self.core(id, disk));
    }

    fn time_out(self, state: &mut State, id: NodeId) {
        state.budget.timeouts[id as usize - 1] -= 1;
        state.update(id, |core| core.tick(NOW));
        if self.instant_pre_votes {
            deliver_pre_votes(state);
        }
    }

    /// Adds the actions that a running node can take.
    fn actions_of(self, state: &State, node: &Node, core: &Core, actions: &mut Vec<Action>) {
        let id = core.id();
        let budget = &state.budget;
        let timeouts = budget.timeouts.get(id as usize - 1).copied().unwrap_or_default();
        if timeouts > 0 && core.deadline().is_some() {
            actions.push(Action::TimeOut(id));
        }
        if self.proposes && core.is_leader() && !has_proposed(core) {
            actions.push(Action::Propose(id));
        }
        if budget.changes > 0 && core.is_leader() {
            actions.push(Action::Change(id));
        }
        if node.write.is_some() {
            actions.push(Action::Saved(id));
        }
        if budget.crashes > 0 {
            actions.push(Action::Crash(id));
        }
        if budget.retries > 0 && core.is_leader() {
            let peers = (1..=self.nodes).filter(|peer| *peer != id);
            actions.extend(peers.map(|peer| Action::Retry(id, peer)));
        }
    }

    /// Proposes the membership change, and returns whether the leader has accepted it.
    fn change(self, state: &mut State, id: NodeId) -> bool {
        let mut is_accepted = false;
        let change = self.change.expect("the scenario has a change");
        state.budget.changes -= 1;
        state.update(id, |core| is_accepted = core.propose_change(NOW, change).is_ok());
        is_accepted
    }
}

/// Elects a leader, and delivers all messages until nothing changes any more.
fn settle(state: &mut State, leader: NodeId) {
    state.update(leader, |core| core.tick(NOW));
    let mut last = None;
    while last.as_ref() != Some(state) {
        last = Some(state.clone());
        let requests: Vec<_> = state.requests.keys().copied().collect();
        for request_id in requests {
            deliver_request(state, request_id);
        }
        let replies: Vec<_> = state.replies.values().copied().collect();
        for reply in replies {
            deliver_reply(state, reply);
        }
    }
    state.requests = Arc::default();
    state.replies = Arc::default();
}

/// Delivers all pre-votes and their replies, and then removes them. This loses no behavior, because
/// a pre-vote only changes its candidate.
fn deliver_pre_votes(state: &mut State) {
    let requests = Arc::clone(&state.requests);
    let is_pre_vote =
        |sent: &SentRequest| sent.context.asked == message::Asked::Vote(Ballot::PreVote);
    let pre_votes = requests.iter().filter(|(_, sent)| is_pre_vote(sent));
    for (request_id, SentRequest { to, .. }) in pre_votes {
        if state.node(*to).core.is_some() {
            deliver_request(state, *request_id);
            let reply =
                state.replies.values().find(|reply| reply.request_id == *request_id).copied();
            if let Some(reply) = reply {
                deliver_reply(state, reply);
            }
        }
    }
    Arc::make_mut(&mut state.requests).retain(|_, sent| !is_pre_vote(sent));
    let requests = Arc::clone(&state.requests);
    Arc::make_mut(&mut state.replies).retain(|_, reply| requests.contains_key(&reply.request_id));
}

fn deliver_request(state: &mut State, request_id: RequestId) {
    let SentRequest { from, to, request, .. } = state.requests[&request_id].clone();
    state.update_with_replies(to, |core, held| {
        let Some((reply, save)) = core.handle(NOW, from, request) else { return false };
        held.insert(request_id, HeldReply { reply, save });
        true
    });
}

fn deliver_reply(state: &mut State, SentReply { request_id, reply }: SentReply) {
    let SentRequest { from, to, context, .. } = state.requests[&request_id];
    state.update(from, |core| core.on_reply(NOW, to, context, reply));
}

fn propose(state: &mut State, id: NodeId) {
    state.update(id, |core| {
        let command = Arc::from([core.term() as u8]);
        core.propose(command).unwrap();
    });
}

fn retry(state: &mut State, id: NodeId, peer: NodeId) {
    state.budget.retries -= 1;
    state.update(id, |core| {
        let context = Context {
            term: core.term(),
            sent_at: NOW,
            lost_at: NOW,
            round: 0,
            asked: message::Asked::TimeoutNow,
        };
        // The loss is reported at time zero, so that the pause before the retry is already over.
        core.on_lost(Duration::ZERO, peer, context);
    });
}

/// Returns whether the leader has proposed a command in its term.
fn has_proposed(core: &Core) -> bool {
    let mut entries = (1..=core.log().last().index).filter_map(|index| core.log().entry(index));
    let is_own =
        |entry: &Entry| entry.term == core.term() && matches!(entry.payload, Payload::Command(_));
    entries.any(is_own)
}

impl InitialDisk {
    fn stored(self) -> Stored {
        let Self { term, vote, log } = self;
        let entries =
            log.iter().map(|term| Entry { term: *term, payload: Payload::Empty }).collect();
        Stored { hard_state: HardState { term, vote }, snapshot: None, entries, commit: 0 }
    }
}
