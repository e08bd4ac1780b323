use std::sync::Mutex;

use exercises::{Judge, note, role, together};

use super::raft_commit::Leader;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Each entry is shown as its term. Nodes 1 and 2 have the log [1, 2], nodes 3 and 4 have \
         [1], and node 5 has [1, 3]. Node 1 is the leader of term 4. It copies its log to nodes \
         2 and 3, and then adds an entry and copies that too. Node 5 does not hear from it, and \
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
    judge.check(
        "The leader of term 4 has the log [1, 2, 4, 4], in which each entry is shown as its \
         term.",
        || {
            for (copied, expected) in
                [([4, 3, 3, 1, 1], 3), ([4, 1, 4, 2, 4], 4), ([4, 4, 0, 0, 0], 0)]
            {
                let committed = Leader { term: 4, log: vec![1, 2, 4, 4], copied }.committed();
                assert!(
                    committed == expected,
                    "for {copied:?} copies, it commits {committed} instead of {expected}"
                );
            }
        },
    );
}

/// One of the nodes 2, 3 and 4.
struct Follower {
    term: u64,
    log: Vec<u64>,
}

/// Returns the entries that node 1 has declared committed.
fn lead(followers: &[Mutex<Follower>; 3]) -> Vec<u64> {
    let mut leader = Leader { term: 4, log: Vec::new(), copied: [2, 2, 1, 1, 1] };
    let mut committed = 0;
    for log in [vec![1, 2], vec![1, 2, 4]] {
        leader.copied[0] = log.len();
        for (index, follower) in (1..).zip(&followers[..2]) {
            let mut follower = follower.lock().unwrap();
            if follower.term == leader.term {
                note!("copies {log:?} to node {}", index + 1);
                follower.log.clone_from(&log);
                leader.copied[index] = log.len();
            }
        }
        leader.log = log;
        committed = committed.max(leader.committed());
        note!("`committed` returns {}", leader.committed());
    }
    leader.log[..committed].to_vec()
}

/// Returns whether node 5 wins the election.
fn campaign(followers: &[Mutex<Follower>; 3]) -> bool {
    let mut votes = 1;
    for (number, follower) in (2..).zip(followers) {
        let mut follower = follower.lock().unwrap();
        follower.term = 5;
        if follower.log.last() <= Some(&3) {
            note!("gets the vote of node {number}, which has {:?}", follower.log);
            votes += 1;
        }
    }
    if votes >= 3 {
        note!("becomes leader, and copies [1, 3] to all nodes");
    }
    votes >= 3
}
