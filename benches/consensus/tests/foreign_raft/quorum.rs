//! Runs the cases about quorums, and prints the results in the other crate's format.
//!
//! A case names the voters in `cfg`, and during a joint change the outgoing voters in `cfgj`. Then it
//! gives one value for each distinct node, or `_` if the node has not answered:
//!
//! - `vote cfg=(1,2) votes=(y,_)` asks for the result of an election.
//! - `committed cfg=(1,2) cfgj=(2,3) idx=(12,_,5)` asks which log index is committed.

use std::collections::{BTreeMap, BTreeSet};

use datadriven::TestCase;
use raft_cluster::quorum::{Tally, committed, tally};
use raft_cluster::{Index, NodeId};

type Nodes = BTreeSet<NodeId>;

/// How the other crate prints the committed index of a group without voters.
const INFINITY_SIGN: char = '\u{221e}';

/// Runs one case, and returns its result as text. These cases share no state.
pub(crate) fn outcome((): &mut (), mut case: TestCase) -> String {
    let voter_ids = take_ids(&mut case, "cfg");
    let outgoing_ids = take_ids(&mut case, "cfgj");
    let voters: Nodes = voter_ids.iter().copied().collect();
    let outgoing: Nodes = outgoing_ids.iter().copied().collect();
    let nodes = distinct_nodes(&[voter_ids, outgoing_ids].concat());

    match case.directive.as_str() {
        "vote" => {
            let votes = take_list(&mut case, "votes");
            let votes: BTreeMap<_, _> = nodes.into_iter().zip(votes).collect();
            describe_election(&voters, &outgoing, &votes)
        }
        "committed" => {
            let mut known = BTreeMap::new();
            for (id, index) in nodes.into_iter().zip(take_list(&mut case, "idx")) {
                if index != "_" {
                    known.insert(id, index.parse::<Index>().expect("a number"));
                }
            }
            describe_commit(&voters, &outgoing, &known)
        }
        other => panic!("unknown directive {other}"),
    }
}

/// Removes an argument such as `cfg=(1,2)` from the case. A missing one is an empty list.
fn take_list(case: &mut TestCase, key: &str) -> Vec<String> {
    case.try_take_args(key).expect("a list").unwrap_or_default()
}

/// Removes a list of node ids from the case. The word `zero` stands for an empty list.
fn take_ids(case: &mut TestCase, key: &str) -> Vec<NodeId> {
    let words = take_list(case, key);
    words.iter().filter(|word| *word != "zero").map(|id| id.parse().expect("a number")).collect()
}

/// Returns the nodes in the order of their first mention, which is the order of their values.
fn distinct_nodes(ids: &[NodeId]) -> Vec<NodeId> {
    let mut nodes: Vec<NodeId> = Vec::new();
    for &id in ids {
        if !nodes.contains(&id) {
            nodes.push(id);
        }
    }
    nodes
}

/// Returns the result of an election that needs a majority in both groups.
fn describe_election(voters: &Nodes, outgoing: &Nodes, votes: &BTreeMap<NodeId, String>) -> String {
    let vote_of = |id| match votes.get(&id).map(String::as_str) {
        Some("y") => Some(true),
        Some("n") => Some(false),
        _ => None,
    };
    let among_voters = tally(voters, vote_of);
    let among_outgoing = tally(outgoing, vote_of);
    let result = among_voters.and(among_outgoing);
    assert_eq!(result, among_outgoing.and(among_voters), "the order of the groups must not matter");

    let name = match result {
        Tally::Won => "VoteWon",
        Tally::Lost => "VoteLost",
        Tally::Pending => "VotePending",
    };
    format!("{name}\n")
}

/// Returns a chart of the nodes' indexes, followed by the index that both groups have committed.
fn describe_commit(voters: &Nodes, outgoing: &Nodes, known: &BTreeMap<NodeId, Index>) -> String {
    let index_of = |id| known.get(&id).copied().unwrap_or(0);
    let index = committed(voters, index_of).min(committed(outgoing, index_of));

    let all_nodes: Nodes = voters.union(outgoing).copied().collect();
    let chart = chart(&all_nodes, known);
    if index == Index::MAX {
        format!("{chart}{INFINITY_SIGN}\n")
    } else {
        format!("{chart}{index}\n")
    }
}

/// Draws the other crate's chart of the indexes. A `?` marks a node whose index is unknown.
fn chart(nodes: &Nodes, known: &BTreeMap<NodeId, Index>) -> String {
    if nodes.is_empty() {
        return "<empty majority quorum>".to_owned();
    }
    let index_of = |id: &NodeId| known.get(id).copied().unwrap_or(0);
    let width = nodes.len();

    let mut text = format!("{}    idx\n", " ".repeat(width));
    for id in nodes {
        let index = index_of(id);
        // A bar shows how many nodes have a lower index. Among nodes with equal indexes, the other
        // crate draws it only for the one with the lowest id.
        let nodes_behind = nodes.iter().filter(|other| index_of(other) < index).count();
        let repeats_index = nodes.iter().any(|other| other < id && index_of(other) == index);
        let length = if repeats_index { 0 } else { nodes_behind };

        let bar = "x".repeat(length);
        let tip = if known.contains_key(id) { ">" } else { "?" };
        let padding = " ".repeat(width - length);
        text += &format!("{bar}{tip}{padding} {index:>5}    (id={id})\n");
    }
    text
}
