//! The safety properties, and the events that show that a model has reached the interesting cases.

use raft_cluster::NodeId;
use raft_cluster::message::{Answer, Ballot, Request};
use raft_cluster::rules::Core;
use stateright::Property;

use crate::Scenario;
use crate::state::{Committed, Node, State};

pub(crate) const LEADER_ELECTED: &str = "a leader is elected";
pub(crate) const ENTRY_COMMITTED: &str = "an entry is committed";
pub(crate) const LOG_TRUNCATED: &str = "a log is truncated";
pub(crate) const VOTE_DENIED: &str = "a vote is denied for a shorter log";
pub(crate) const LEADER_DEPOSED: &str = "a leader learns of a later term";

/// Returns all safety properties, and the events that must be reachable in this scenario.
pub(crate) fn all(scenario: &Scenario) -> Vec<Property<Scenario>> {
    let mut all = vec![
        Property::always("election safety", |_, state| one_leader_per_term(state)),
        Property::always("log matching", |_, state| logs_match(state)),
        Property::always("leader completeness", |_, state| leaders_are_complete(state)),
        Property::always("state machine safety", |_, state: &State| {
            state.cores().all(|(_, core)| agrees_with_committed_entries(state, core))
        }),
        Property::always("a leader's vote is durable", |_, state: &State| {
            state.leaders().all(|(node, core)| {
                let hard_state = node.disk.hard_state;
                (hard_state.term, hard_state.vote) == (core.term(), Some(core.id()))
            })
        }),
        Property::always("a majority stores each committed entry", |_, state: &State| {
            (1..)
                .zip(&state.history.committed)
                .all(|(index, committed)| is_stored_by_majority(state, index, committed))
        }),
        Property::always("no request is contradictory", |_, state: &State| {
            !state.history.was_contradicted
        }),
    ];
    let sometimes = [
        Property::sometimes(LEADER_ELECTED, |_, state: &State| state.leaders().next().is_some()),
        Property::sometimes(ENTRY_COMMITTED, |_, state: &State| {
            !state.history.committed.is_empty()
        }),
        Property::sometimes(LOG_TRUNCATED, |_, state: &State| state.history.was_truncated),
        Property::sometimes(VOTE_DENIED, |_, state| a_vote_was_denied(state)),
        Property::sometimes(LEADER_DEPOSED, |_, state| a_leader_was_deposed(state)),
    ];
    all.extend(sometimes.into_iter().filter(|event| scenario.reachable.contains(&event.name)));
    all
}

/// Election safety (section 5.2).
fn one_leader_per_term(state: &State) -> bool {
    let leaders = &state.history.leaders;
    leaders.iter().zip(leaders.iter().skip(1)).all(|((one, ..), (other, ..))| one != other)
}

/// Log matching (section 5.3).
fn logs_match(state: &State) -> bool {
    let is_same = |one: &Core, other: &Core| {
        let common = one.log().last().index.min(other.log().last().index);
        let mut prefix = (1..=common)
            .rev()
            .skip_while(|&index| one.log().term(index) != other.log().term(index));
        prefix.all(|index| one.log().entry(index) == other.log().entry(index))
    };
    state.cores().all(|(_, one)| state.cores().all(|(_, other)| is_same(one, other)))
}

/// Leader completeness (section 5.4).
fn leaders_are_complete(state: &State) -> bool {
    let has = |core: &Core, index, committed: &Committed| {
        core.term() <= committed.term || core.log().entry(index) == Some(&committed.entry)
    };
    let entries = || (1..).zip(&state.history.committed);
    state.leaders().all(|(_, core)| entries().all(|(index, committed)| has(core, index, committed)))
}

/// State machine safety (section 5.4.3).
fn agrees_with_committed_entries(state: &State, core: &Core) -> bool {
    let mut entries = (1..=core.commit()).zip(&state.history.committed);
    entries.all(|(index, committed)| core.log().entry(index) == Some(&committed.entry))
}

fn is_stored_by_majority(state: &State, index: u64, committed: &Committed) -> bool {
    let has = |node: &Node| node.disk.entries.get(index as usize - 1) == Some(&committed.entry);
    committed.members.committed(|id: NodeId| u64::from(has(state.node(id)))) == 1
}

fn a_vote_was_denied(state: &State) -> bool {
    state.replies.values().any(|sent_reply| {
        let sent_request = &state.requests[&sent_reply.request_id];
        let Request::Vote(vote) = &sent_request.request else { return false };
        let has_not_voted = |node: &Node| {
            let hard_state = node.disk.hard_state;
            hard_state.term == vote.term && hard_state.vote.is_none()
        };
        let is_denied = sent_reply.reply.answer == Answer::No && sent_reply.reply.term == vote.term;
        vote.ballot == Ballot::Real && is_denied && has_not_voted(state.node(sent_request.to))
    })
}

fn a_leader_was_deposed(state: &State) -> bool {
    state.history.leaders.iter().any(|&(term, id, incarnation)| {
        let node = state.node(id);
        node.incarnation == incarnation && node.core.as_ref().is_some_and(|core| core.term() > term)
    })
}
