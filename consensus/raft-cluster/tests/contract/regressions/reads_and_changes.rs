//! Bugs in reads, membership changes and snapshots: 3, 9, 11, 13, 23 and 24.

use raft_cluster::membership::{Change, Membership};
use raft_cluster::message::{Answer, Request};
use raft_cluster::{Error, Stored};

use crate::test_node::{TestNode, append, at, disk, install, ms, snapshot};

/// Bug 3: two leaders each changed one server before committing in their terms, and their
/// majorities did not overlap (the 2015 correction to the dissertation).
#[test]
fn a_new_leader_changes_no_members_before_its_first_commit() {
    let mut node = TestNode::with_disk(4, disk(1, &[1]));
    node.become_leader();
    let result = node.core.propose_change(node.now, Change::Remove(4));
    assert_eq!(result, Err(Error::TooSoon));
    node.accept_all(&[2, 3]);
    assert!(node.core.propose_change(node.now, Change::Remove(4)).is_ok());
}

/// Bug 9: a deposed leader answered a read because it still had that role (consul #54), or because
/// of a round of heartbeats that began before the read (tikv PR #9239).
#[test]
fn a_deposed_leader_answers_no_read() {
    let mut node = TestNode::leader(3);
    node.advance(ms(50));
    let before = node.expect_request(2);
    let read = node.core.read().unwrap();
    // Another node has become the leader, so only this delayed reply arrives.
    node.accept(2, &before);
    assert_eq!(node.core.confirms(&read), Some(false), "that heartbeat predates the read");
    node.advance(ms(200));
    assert_eq!(node.core.confirms(&read), None, "the read fails instead of hanging");
}

/// Bug 9: a new leader read at an outdated commit index, and missed writes that its predecessor had
/// acknowledged (sofa-jraft #25).
#[test]
fn a_read_on_a_new_leader_waits_for_its_first_entry() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    node.become_leader();
    let read = node.core.read().unwrap();
    assert_eq!(node.core.commit(), 0);
    assert_eq!(node.core.confirms(&read), Some(false));
    node.accept_all(&[2]);
    assert_eq!(node.core.confirms(&read), Some(true));
    assert_eq!(read.index, 3);
}

/// Bug 9, during a membership change.
#[test]
fn a_read_needs_a_majority_of_the_latest_membership() {
    let mut node = TestNode::leader(3);
    node.core.propose_change(node.now, Change::Voter(4)).unwrap();
    node.flush();
    let read = node.core.read().unwrap();
    node.accept_all(&[2]);
    assert_eq!(node.core.confirms(&read), Some(false), "two of four are not a majority");
    node.accept_all(&[4]);
    assert_eq!(node.core.confirms(&read), Some(true));
}

/// Bug 11: a change only took effect when it was applied, so a candidate counted the votes of an
/// old configuration (etcd #7280, #12359).
#[test]
fn a_candidate_uses_the_latest_membership_in_its_log() {
    let mut node = TestNode::leader(3);
    node.core.propose_change(node.now, Change::Voter(4)).unwrap();
    node.flush();
    node.restart();
    assert_eq!(node.core.commit(), 0, "nothing is applied");
    node.time_out();
    let pre_vote = node.expect_request(4);
    assert!(matches!(pre_vote.request, Request::Vote(_)));
    node.accept_next(2);
    assert_eq!(node.core.term(), 1, "two of four are not a majority");
    node.accept(4, &pre_vote);
    assert_eq!(node.core.term(), 2);
}

/// Bug 13: a snapshot was restored while entries were being applied (openraft #1829). Here the
/// state machine gets the snapshot when it next asks for work.
#[test]
fn a_snapshot_waits_for_the_entries_that_are_being_applied() {
    let mut node = TestNode::new(3);
    node.handle(2, append(1, at(0, 0), &[1, 1, 1], 3));
    assert_eq!(node.core.committed(0, 9).last(), 3);
    // The snapshot arrives while the state machine is applying those entries.
    let complete = snapshot(at(1, 9), 4);
    node.handle(2, install(1, &complete, 0, 4));
    node.handle(2, append(1, at(1, 9), &[1], 10));
    assert_eq!(node.core.snapshot_due(3), None, "(1, 3) has been compacted");
    let next = node.core.committed(3, 9);
    assert_eq!(next.snapshot, Some(complete));
    assert_eq!(next.first, 10);
    assert_eq!(next.entries.len(), 1);
}

/// Bug 13: the node's own snapshot is finished after it has installed a newer one from the leader.
#[test]
fn a_late_local_snapshot_does_not_replace_a_newer_one() {
    let mut node = TestNode::new(3);
    node.handle(2, append(1, at(0, 0), &[1, 1, 1], 3));
    let complete = snapshot(at(1, 9), 4);
    node.handle(2, install(1, &complete, 0, 4));
    node.core.compact(snapshot(at(1, 3), 1));
    assert_eq!(node.core.log().base(), at(1, 9));
    assert_eq!(node.start_save(), None);
}

/// Bug 13: an interrupted transfer blocked replication to that peer (tikv #11618). An unanswered
/// piece is sent again, unless the peer turns out to have the entries.
#[test]
fn an_aborted_snapshot_does_not_block_replication() {
    let stored = Stored { snapshot: Some(snapshot(at(1, 5), 25)), ..disk(1, &[1]) };
    let mut node = TestNode::with_disk(3, stored);
    node.become_leader();
    let probe = node.expect_request(2);
    node.reply(2, &probe, Answer::Differs(1));
    assert!(matches!(node.expect_request(2).request, Request::InstallSnapshot { .. }));

    // The piece stays unanswered for longer than the election timeout.
    for _ in 0..3 {
        node.advance(ms(50));
        node.accept_all(&[3]);
    }
    node.advance(ms(1));
    let requests = node.all_requests(2);
    assert!(requests.iter().any(|sent| matches!(sent.request, Request::InstallSnapshot { .. })));

    // A late answer shows that the peer has the entries after all.
    node.accept(2, &probe);
    node.advance(ms(151));
    assert!(node.all_requests(2).iter().all(|sent| matches!(sent.request, Request::Append(_))));
}

/// Bug 23: a read was served under a lease during a leadership transfer (etcd #10082), or after a
/// long pause. This implementation has no leases, and confirms each read with a majority.
#[test]
fn a_read_never_relies_on_a_lease() {
    let mut node = TestNode::leader(3);
    node.core.transfer(node.now, 2).unwrap();
    let read = node.core.read().unwrap();
    assert_eq!(node.core.confirms(&read), Some(false), "earlier replies do not count");
    node.accept_all(&[3]);
    assert_eq!(node.core.confirms(&read), Some(true));
}

/// Bug 24: a change stayed in effect after its entry had been truncated (dissertation, 4.1).
#[test]
fn truncating_a_change_undoes_it() {
    let mut node = TestNode::leader(3);
    node.core.propose_change(node.now, Change::Voter(4)).unwrap();
    node.flush();
    assert_eq!(**node.core.log().membership(), Membership::new(1..=4));
    node.handle(2, append(2, at(1, 1), &[2], 1));
    assert_eq!(**node.core.log().membership(), Membership::new(1..=3));
    node.become_candidate();
    assert_eq!(node.next_request(4), None, "node 4 is not a member");
    node.restart();
    assert_eq!(**node.core.log().membership(), Membership::new(1..=3), "the disk agrees");
}
