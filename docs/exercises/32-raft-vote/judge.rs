//! Judges the exercise `raft-vote`: two candidates must never win the same term, and a candidate
//! that asks again must get the same answer.
//!
//! The runner compiles this file with the reader's `raft_vote.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, note, role, together};

use super::raft_vote::Node;

/// The number of votes that wins an election among three nodes.
const MAJORITY: usize = 2;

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

    judge.check("One node gets several requests, one after the other.", || {
        let node = Node::default();
        assert!(node.request_vote(1, "alice"), "it refuses the first request");
        assert!(!node.request_vote(1, "bob"), "it votes for Alice and for Bob in term 1");
        assert!(node.request_vote(1, "alice"), "Alice asks again in term 1, and is now refused");
        assert!(node.request_vote(2, "bob"), "it refuses Bob in the new term 2");
        assert!(
            !node.request_vote(1, "bob"),
            "it votes for Bob in term 1, after it voted for Alice"
        );
    });
}
