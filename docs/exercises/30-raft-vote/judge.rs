//! Judges the exercise `raft-vote`: two candidates must never win the same term, and a candidate
//! that asks again must get the same answer.
//!
//! The runner compiles this file with the reader's `raft_vote.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::collections::BTreeMap;

use exercises::{Judge, note, role, together};

use super::raft_vote::Node;

/// The number of votes that wins an election among three nodes.
const MAJORITY: usize = 2;

/// Terms and candidates. A node gets every sequence of three of these.
const REQUESTS: [(u64, &str); 5] = [(1, "alice"), (1, "bob"), (2, "alice"), (2, "bob"), (5, "bob")];

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Alice and Bob each ask three nodes for their votes in term 1.", || {
        let nodes = [Node::default(), Node::default(), Node::default()];
        let campaign = |candidate| {
            let mut votes = 0;
            for node in &nodes {
                let is_granted = node.request_vote(1, candidate);
                if is_granted {
                    votes += 1;
                }
            }
            note!("has {votes} of 3 votes");
            votes >= MAJORITY
        };
        let [alice, bob] =
            together([role("alice", || campaign("alice")), role("bob", || campaign("bob"))]);
        assert!(alice || bob, "neither becomes leader");
        assert!(alice != bob, "both become leader of term 1");
    });

    for first in REQUESTS {
        for second in REQUESTS {
            for third in REQUESTS {
                judge.check(
                    "One node gets three requests, which may be late or repeated.",
                    move || {
                        answer([first, second, third]);
                    },
                );
            }
        }
    }
}

/// Sends the requests to one node, and checks its answers.
fn answer(requests: [(u64, &str); 3]) {
    let node = Node::default();
    let mut votes = BTreeMap::new();
    for (term, candidate) in requests {
        let is_granted = node.request_vote(term, candidate);
        note!("{candidate} asks in term {term}, and the answer is {is_granted}");

        // A request from an earlier term may always be refused.
        let is_late = votes.keys().any(|voted_in| *voted_in > term);
        match votes.get(&term) {
            Some(other) if *other != candidate => {
                assert!(!is_granted, "it votes for {other} and for {candidate} in term {term}");
            }
            Some(_) => assert!(is_granted || is_late, "{candidate} asks again, and is now refused"),
            None => assert!(is_granted || is_late, "it refuses the first request of term {term}"),
        }
        if is_granted {
            votes.insert(term, candidate);
        }
    }
}
