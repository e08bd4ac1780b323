//! The safety properties, and the events that show that a model has reached the interesting cases.

use raft_cluster::message::{Answer, Ballot, Request};
use raft_cluster::rules::Core;
use raft_cluster::{Index, NodeId};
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
        Property::always("state machine safety", |_, state| committed_entries_agree(state)),
        Property::always("a leader's vote is durable", |_, state| leader_votes_are_durable(state)),
        Property::always("a majority stores each committed entry", |_, state| {
            committed_entries_are_durable(state)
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

/// Election safety (section 5.2): a term has at most one leader.
fn one_leader_per_term(state: &State) -> bool {
    let terms = state.history.leaders.iter().map(|leader| leader.term);
    terms.is_sorted_by(|earlier, later| earlier < later)
}

/// Log matching (section 5.3): logs that have the same term at an index are identical up to there.
fn logs_match(state: &State) -> bool {
    state.cores().all(|(_, one)| state.cores().all(|(_, other)| two_logs_match(one, other)))
}

fn two_logs_match(one: &Core, other: &Core) -> bool {
    let common_length = one.log().last().index.min(other.log().last().index);
    let has_same_term = |index: &Index| one.log().term(*index) == other.log().term(*index);
    let Some(last_match) = (1..=common_length).rfind(has_same_term) else { return true };
    (1..=last_match).all(|index| one.log().entry(index) == other.log().entry(index))
}

/// Leader completeness (section 5.4): a leader has every entry that an earlier term committed.
fn leaders_are_complete(state: &State) -> bool {
    state.leaders().all(|(_, leader)| {
        committed_entries(state)
            .filter(|(_, committed)| committed.term < leader.term())
            .all(|(index, committed)| leader.log().entry(index) == Some(&committed.entry))
    })
}

/// State machine safety (section 5.4.3): no two nodes commit different entries at one index.
fn committed_entries_agree(state: &State) -> bool {
    state.cores().all(|(_, core)| {
        committed_entries(state)
            .take_while(|(index, _)| *index <= core.commit())
            .all(|(index, committed)| core.log().entry(index) == Some(&committed.entry))
    })
}

/// A leader that had not stored its own vote could vote again in the same term after a crash.
fn leader_votes_are_durable(state: &State) -> bool {
    state.leaders().all(|(node, core)| {
        let stored = node.disk.hard_state;
        stored.term == core.term() && stored.vote == Some(core.id())
    })
}

fn committed_entries_are_durable(state: &State) -> bool {
    committed_entries(state)
        .all(|(index, committed)| is_stored_by_majority(state, index, committed))
}

fn is_stored_by_majority(state: &State, index: Index, committed: &Committed) -> bool {
    let has_stored =
        |id: NodeId| state.node(id).disk.entries.get(index as usize - 1) == Some(&committed.entry);
    raft_cluster::quorum::is_majority(&committed.members.voters, has_stored)
}

/// Returns the entries that any node has regarded as committed, each with its index.
fn committed_entries(state: &State) -> impl Iterator<Item = (Index, &Committed)> {
    (1..).zip(&state.history.committed)
}

/// A node has denied a vote although it had not voted in that term, so the log was the reason.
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

/// A leader has moved on to a later term without a restart.
fn a_leader_was_deposed(state: &State) -> bool {
    state.history.leaders.iter().any(|leader| {
        let node = state.node(leader.id);
        let is_in_later_term = node.core.as_ref().is_some_and(|core| core.term() > leader.term);
        node.incarnation == leader.incarnation && is_in_later_term
    })
}
