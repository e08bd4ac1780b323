//! `committed cfg=(1,2) cfgj=(2,3) idx=(12,_,5)` and `vote cfg=(1,2) votes=(y,_)`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use datadriven::TestCase;
use raft_cluster::quorum::{Tally, committed, tally};
use raft_cluster::{Index, NodeId};

type Nodes = BTreeSet<NodeId>;

pub(crate) fn outcome((): &mut (), mut case: TestCase) -> String {
    let ids = list(&mut case, "cfg");
    let others = list(&mut case, "cfgj");
    let mut order: Vec<NodeId> = Vec::new();
    for id in ids.iter().chain(&others).filter_map(|id| id.parse().ok()) {
        if !order.contains(&id) {
            order.push(id);
        }
    }
    let voters: Nodes = ids.iter().map(|id| id.parse().expect("a number")).collect();
    let outgoing: Nodes = others.iter().filter_map(|id| id.parse().ok()).collect();
    match case.directive.as_str() {
        "vote" => {
            let given: BTreeMap<_, _> = order.into_iter().zip(list(&mut case, "votes")).collect();
            votes(&voters, &outgoing, &given)
        }
        "committed" => {
            let given = order.into_iter().zip(list(&mut case, "idx"));
            let known = given.filter_map(|(id, index)| Some((id, index.parse().ok()?))).collect();
            indices(&voters, &outgoing, &known)
        }
        other => panic!("unknown directive {other}"),
    }
}

fn list(case: &mut TestCase, key: &str) -> Vec<String> {
    case.try_take_args(key).expect("a list").unwrap_or_default()
}

fn votes(voters: &Nodes, outgoing: &Nodes, given: &BTreeMap<NodeId, String>) -> String {
    let vote = |id| match given.get(&id).map(String::as_str) {
        Some("y") => Some(true),
        Some("n") => Some(false),
        _ => None,
    };
    let one = tally(voters, vote);
    let other = tally(outgoing, vote);
    assert_eq!(one.and(other), other.and(one), "the order of the groups must not matter");
    let word = match one.and(other) {
        Tally::Won => "VoteWon",
        Tally::Lost => "VoteLost",
        Tally::Pending => "VotePending",
    };
    format!("{word}\n")
}

fn indices(voters: &Nodes, outgoing: &Nodes, known: &BTreeMap<NodeId, Index>) -> String {
    let stored = |id| known.get(&id).copied().unwrap_or(0);
    let index = committed(voters, stored).min(committed(outgoing, stored));
    let mut text = chart(&voters.union(outgoing).copied().collect(), known);
    match index {
        Index::MAX => text.push_str("\u{221e}\n"),
        index => _ = writeln!(text, "{index}"),
    }
    text
}

/// Draws the other crate's chart of the indexes. A node's bar shows how many nodes have a lower
/// index.
fn chart(nodes: &Nodes, known: &BTreeMap<NodeId, Index>) -> String {
    let count = nodes.len();
    if count == 0 {
        return "<empty majority quorum>".to_owned();
    }
    let mut ranks: Vec<_> =
        nodes.iter().map(|id| (known.get(id).copied().unwrap_or(0), *id)).collect();
    ranks.sort_unstable();
    let bar = |id: NodeId| {
        let rank = ranks.iter().position(|(_, node)| *node == id).unwrap();
        if rank > 0 && ranks[rank - 1].0 < ranks[rank].0 { rank } else { 0 }
    };
    let mut text = format!("{}    idx\n", " ".repeat(count));
    for id in nodes {
        let (sign, bar) = if known.contains_key(id) { (">", bar(*id)) } else { ("?", 0) };
        let x = "x".repeat(bar);
        let gap = " ".repeat(count - bar);
        let index = known.get(id).copied().unwrap_or(0);
        let _ = writeln!(text, "{x}{sign}{gap} {index:>5}    (id={id})");
    }
    text
}
