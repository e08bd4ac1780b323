//! Judges the exercise `raft-commit`: a committed entry must survive a change of leader, and the
//! leader must commit as much as is safe.
//!
//! The runner compiles this file with the reader's `raft_commit.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::Mutex;

use exercises::{Judge, note, role, together};

use super::raft_commit::Leader;

/// The number of votes that wins an election among five nodes.
const MAJORITY: usize = 3;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Each entry is shown as its term. Nodes 1 and 2 have the log [1, 2], nodes 3 and 4 have \
         [1], and node 5 has [1, 3]. Node 1 is the leader of term 4. It copies its log to nodes \
         2 to 4, and then adds an entry and copies that too. Node 5 does not hear from it, and \
         starts an election for term 5.",
        || {
            let followers =
                [vec![1, 2], vec![1], vec![1]].map(|log| Mutex::new(Follower { term: 4, log }));
            let mut committed = Vec::new();
            let mut has_won = false;
            together([
                role("node-1", || committed = lead(&followers)),
                role("node-5", || has_won = campaign(&followers)),
            ]);
            assert!(
                !has_won || [1, 3].starts_with(&committed),
                "{committed:?} was committed, but now every node has [1, 3]"
            );
        },
    );

    for (term, log) in [(4, &[1, 2, 4, 4][..]), (9, &[4, 7, 9]), (9, &[4, 7]), (1, &[1]), (1, &[])]
    {
        let description = format!(
            "The leader of term {term} has the log {log:?}, with each entry shown as its term."
        );
        judge.check(&description, move || {
            // The digits of `number` say how many entries each follower has.
            let base = log.len() + 1;
            for number in 0..base.pow(4) {
                let [a, b, c, d] = [0, 1, 2, 3].map(|digit| number / base.pow(digit) % base);
                assert_commits(&Leader {
                    term,
                    log: log.to_vec(),
                    copied: [log.len(), a, b, c, d],
                });
            }
        });
    }
}

/// Checks that the leader commits what it must, and nothing that can still be overwritten.
fn assert_commits(leader: &Leader) {
    let copied = leader.copied;
    let mut sorted = copied;
    sorted.sort_unstable();
    let on_majority = sorted[sorted.len() - MAJORITY];
    let on_all = sorted[0];

    let committed = leader.committed();
    if leader.log[..on_majority].last() == Some(&leader.term) {
        assert!(
            committed == on_majority,
            "for {copied:?} copies, it commits {committed} instead of {on_majority}"
        );
    } else {
        // Raft commits nothing here, but an entry that every node has is safe too.
        assert!(
            committed <= on_all,
            "for {copied:?} copies, it commits {committed}, but a node without that entry can win"
        );
    }
}

/// One of the nodes 2, 3 and 4.
struct Follower {
    term: u64,
    /// The term of each entry.
    log: Vec<u64>,
}

/// Plays node 1, which copies its log to nodes 2 to 4, adds an entry, and copies it again. Returns
/// the entries that it has declared committed.
fn lead(followers: &[Mutex<Follower>; 3]) -> Vec<u64> {
    let mut leader = Leader { term: 4, log: Vec::new(), copied: [2, 2, 1, 1, 1] };
    let mut committed = 0;
    for log in [vec![1, 2], vec![1, 2, 4]] {
        leader.copied[0] = log.len();
        leader.log.clone_from(&log);
        for (index, follower) in (1..).zip(followers) {
            let mut follower = follower.lock().unwrap();
            // A follower that has heard of node 5's election ignores the old leader.
            if follower.term == leader.term {
                follower.log.clone_from(&log);
                leader.copied[index] = log.len();
                let answer = leader.committed();
                note!("copies {log:?} to node {}, and `committed` returns {answer}", index + 1);
                committed = committed.max(answer);
            }
        }
    }
    leader.log[..committed].to_vec()
}

/// Plays node 5, which has the log `[1, 3]` and asks for votes in term 5. Returns whether it wins.
fn campaign(followers: &[Mutex<Follower>; 3]) -> bool {
    let mut votes = 1; // It votes for itself.
    for (number, follower) in (2..).zip(followers) {
        let mut follower = follower.lock().unwrap();
        follower.term = 5;
        // A node refuses if its last entry is from a higher term than the candidate's.
        if follower.log.last() <= Some(&3) {
            note!("gets the vote of node {number}, which has {:?}", follower.log);
            votes += 1;
        }
    }

    let has_won = votes >= MAJORITY;
    if has_won {
        note!("becomes leader, and copies [1, 3] to all nodes");
    }
    has_won
}
