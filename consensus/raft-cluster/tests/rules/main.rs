//! Model checks the rules of Raft: every order of messages, timeouts, writes and crashes, within
//! bounds.
//!
//! Once a message has been sent, it can be delivered at any time, any number of times, or never.
//! That covers loss, delay, reordering and duplication without further actions.
//!
//! The clock is fixed at its maximum, so every deadline has passed and no follower refuses a vote
//! because of a live leader. Heartbeats, liveness and snapshots are therefore not covered.

use std::io::Write as _;

use raft_cluster::membership::Change;
use raft_cluster::{NodeId, Term};
use stateright::{Checker, HasDiscoveries, Model};

mod model;
mod properties;
mod state;

use properties::{ENTRY_COMMITTED, LEADER_DEPOSED, LEADER_ELECTED, LOG_TRUNCATED, VOTE_DENIED};

/// The initial state and the bounds of one model.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scenario {
    /// The name under which the number of states is reported.
    name: &'static str,
    /// The number of nodes, all of which are voters.
    nodes: NodeId,
    /// The initial disks, starting with that of node 1. Any further disks are empty.
    disks: &'static [InitialDisk],
    /// A node that has been elected, and has replicated its log, before the exploration starts.
    initial_leader: Option<NodeId>,
    max_term: Term,
    max_index: u64,
    /// How often each node can time out. A leader that times out steps down.
    timeouts: &'static [u8],
    /// Whether pre-votes are delivered immediately, which saves many states.
    instant_pre_votes: bool,
    /// Whether each leader proposes one command.
    proposes: bool,
    /// A membership change that is proposed once.
    change: Option<Change>,
    crashes: u8,
    /// How often a leader can conclude that a message was lost, and send it again.
    retries: u8,
    /// Whether completing a write is a separate action. Otherwise writes are durable at once.
    slow_disks: bool,
    /// The events that must occur in at least one order.
    reachable: &'static [&'static str],
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct InitialDisk {
    term: Term,
    vote: Option<NodeId>,
    /// The terms of its entries.
    log: &'static [Term],
}

const DEFAULTS: Scenario = Scenario {
    name: "",
    nodes: 3,
    disks: &[],
    initial_leader: None,
    max_term: 2,
    max_index: 3,
    timeouts: &[],
    instant_pre_votes: true,
    proposes: false,
    change: None,
    crashes: 0,
    retries: 0,
    slow_disks: false,
    reachable: &[LEADER_ELECTED, ENTRY_COMMITTED, LOG_TRUNCATED, VOTE_DENIED, LEADER_DEPOSED],
};

/// Explores the whole model. The number of states shows that no part of it was skipped.
fn check(scenario: Scenario, states: usize) {
    let name = scenario.name;
    let checker = scenario.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    checker.assert_properties();
    let found = checker.unique_state_count();
    assert_eq!(found, states, "{name}");
    writeln!(std::io::stderr(), "COUNT raft_model_states_{name}={found}").expect("stderr is open");
}

/// A single node needs only its own vote, but that must be durable.
#[test]
fn one_node_with_crashes_and_a_slow_disk() {
    let scenario = Scenario {
        name: "alone",
        nodes: 1,
        timeouts: &[3],
        proposes: true,
        crashes: 2,
        slow_disks: true,
        reachable: &[LEADER_ELECTED, ENTRY_COMMITTED],
        ..DEFAULTS
    };
    check(scenario, 731);
}

/// No log is truncated, because a candidate needs the vote of the node with the longer log.
#[test]
fn two_nodes_with_crashes_and_slow_disks() {
    let scenario = Scenario {
        name: "crash",
        nodes: 2,
        max_index: 2,
        timeouts: &[2, 1],
        proposes: true,
        crashes: 1,
        slow_disks: true,
        reachable: &[LEADER_ELECTED, ENTRY_COMMITTED, VOTE_DENIED, LEADER_DEPOSED],
        ..DEFAULTS
    };
    check(scenario, 34_624);
}

/// A vote that is sent before it is durable could be granted twice.
#[test]
fn an_election_of_three_nodes_with_crashes_and_slow_disks() {
    let scenario = Scenario {
        name: "elect_crash",
        max_term: 1,
        max_index: 1,
        timeouts: &[1, 1, 0],
        crashes: 1,
        slow_disks: true,
        reachable: &[LEADER_ELECTED, ENTRY_COMMITTED],
        ..DEFAULTS
    };
    check(scenario, 15_940);
}

/// Figure 8 with three nodes. Node 1 led in term 2 and node 3 in term 3, and each has an entry that
/// no other node has. Even after node 1 has replicated its entry to a majority, node 3 can be
/// elected and overwrite it.
#[test]
fn figure_8() {
    let scenario = Scenario {
        name: "figure_8",
        disks: &[
            InitialDisk { term: 3, vote: None, log: &[1, 2] },
            InitialDisk { term: 3, vote: Some(3), log: &[1] },
            InitialDisk { term: 3, vote: Some(3), log: &[1, 3] },
        ],
        max_term: 5,
        timeouts: &[1, 0, 1],
        ..DEFAULTS
    };
    check(scenario, 177_891);
}

/// The first leader's command is either superseded or committed by the second leader.
#[test]
fn one_command_in_each_of_two_terms() {
    let scenario = Scenario {
        name: "commands",
        initial_leader: Some(1),
        timeouts: &[0, 1, 0],
        proposes: true,
        retries: 1,
        ..DEFAULTS
    };
    check(scenario, 5_632);
}

/// The removed voter does not know of its removal at first, and can still start an election.
#[test]
fn a_change_that_removes_one_of_three_voters() {
    let scenario = Scenario {
        name: "change",
        initial_leader: Some(1),
        max_term: 3,
        timeouts: &[0, 1, 1],
        change: Some(Change::Remove(3)),
        ..DEFAULTS
    };
    check(scenario, 31_852);
}
