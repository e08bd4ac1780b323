//! When entries are committed (sections 5.3 and 5.4).

use raft_cluster::Term;
use raft_cluster::message::{Answer, Ballot};
use raft_cluster::quorum::majority;

use crate::test_node::{TestNode, append, at, disk, ms, vote};

/// Section 5.3: "A log entry is committed once the leader that created the entry has replicated it
/// on a majority of the servers". The leader then applies it and tells the followers.
#[test]
fn leader_commits_entry() {
    let mut node = TestNode::leader(3);
    node.apply();
    let position = node.propose("work");
    node.flush();
    node.accept_next(2);
    assert_eq!(node.core.commit(), position.index);
    assert_eq!(node.apply(), Some(position.index));
    node.advance(ms(50));
    assert_eq!(node.expect_request(2).append().commit, position.index);
}

/// Section 5.3: it does not matter which nodes form the majority.
#[test]
fn any_majority_commits_and_no_minority_does() {
    for count in 1..=7 {
        for stored in 0..count {
            let mut node = TestNode::leader(count);
            let position = node.propose("work");
            node.flush();
            for peer in (2..=count).rev().take(stored as usize) {
                node.accept_next(peer);
            }
            let is_committed = node.core.commit() == position.index;
            let is_majority = stored as usize + 1 >= majority(count as usize);
            assert_eq!(is_committed, is_majority, "{stored} followers of {count} nodes");
        }
    }
}

/// Section 5.3: committing an entry "also commits all preceding entries in the leader's log, including
/// entries created by previous leaders".
#[test]
fn leader_commits_preceding_entries() {
    for terms in [&[][..], &[2], &[1, 2], &[1]] {
        let mut node = TestNode::with_disk(3, disk(2, terms));
        node.become_leader_and_replicate();
        assert_eq!(node.core.commit(), terms.len() as u64 + 1);
        assert_eq!(node.apply(), Some(terms.len() as u64 + 1));
    }
}

/// Section 5.3: "Once a follower learns that a log entry is committed, it applies the entry to its
/// local state machine (in log order)."
#[test]
fn follower_commits_entry() {
    for commit in 0..=3 {
        let mut node = TestNode::new(3);
        node.handle(2, append(1, at(0, 0), &[1, 1, 1], commit));
        assert_eq!(node.core.commit(), commit);
        assert_eq!(node.apply(), (commit > 0).then_some(commit));
    }
}

/// Figure 8: an entry of term 2 can be overwritten although a majority has stored it, so it must
/// not count as committed. It is safe once a majority has also stored an entry of term 4.
#[test]
fn figure_8() {
    // (c) S1 leads in term 4 and has replicated its entry of term 2 to S2 and S3.
    let mut s1 = TestNode::with_disk(5, disk(3, &[1, 2]));
    s1.become_leader();
    assert_eq!(s1.core.term(), 4);
    for peer in [2, 3] {
        let probe = s1.expect_request(peer);
        assert_eq!(probe.append().previous, at(2, 2));
        s1.reply(peer, &probe, Answer::Differs(2));
        let mut sent = s1.expect_request(peer);
        sent.truncate(1);
        s1.accept(peer, &sent);
    }
    assert_eq!(s1.matched(2).min(s1.matched(3)), Some(2));
    assert_eq!(s1.core.commit(), 0, "three of five have (2, 2), but it can still be overwritten");

    // (d) S5, elected by S2, S3 and S4 with its entry of term 3, overwrites it.
    let voter = |terms: &[Term]| TestNode::with_disk(5, disk(4, terms));
    let request = vote(Ballot::Real, 5, at(3, 2));
    let mut s3 = voter(&[1, 2]);
    assert_eq!(s3.handle(5, request.clone()).answer, Answer::Yes);
    s3.handle(5, append(5, at(1, 1), &[3], 0));
    assert_eq!(s3.terms(), [1, 3]);

    // (e) With S1's entry of term 4 on a majority S5 cannot win.
    assert_eq!(voter(&[1, 2, 4]).handle(5, request).answer, Answer::No);
    for peer in [2, 3] {
        let rest = s1.all_requests(peer).pop().unwrap();
        s1.accept(peer, &rest);
    }
    assert_eq!(s1.core.commit(), 3);
}
