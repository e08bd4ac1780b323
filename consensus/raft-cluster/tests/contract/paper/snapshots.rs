//! Snapshots, which are sent in pieces (section 7).

use std::sync::Arc;

use raft_cluster::message::{Answer, Request};
use raft_cluster::rules::RoleName;
use raft_cluster::{Membership, Piece, Snapshot, Stored};

use crate::cluster::Cluster;
use crate::test_node::{
    Sent, TestNode, append, at, command, disk, heartbeat, install, ms, snapshot,
};

/// A limit on the entries to apply at once, which these tests never reach.
const MAX_ENTRIES: usize = 9;

/// Returns a leader whose snapshot ends at (1, 5) and needs three pieces. Peer 2 has an empty log.
fn leader() -> TestNode {
    let stored = Stored { snapshot: Some(snapshot(at(1, 5), 25)), ..disk(1, &[1]) };
    let mut node = TestNode::with_config(3, stored, |config| {
        config.chunk = 10;
    });
    node.apply();
    node.become_leader();
    let probe = node.expect_request(2);
    node.reply(2, &probe, Answer::Differs(1));
    node
}

fn piece(sent: &Sent) -> &Piece {
    let Request::InstallSnapshot { piece, .. } = &sent.request else {
        panic!("not a piece: {sent:?}")
    };
    piece
}

/// Section 7: "The leader uses a new RPC called `InstallSnapshot` to send snapshots to followers
/// that are too far behind". It sends one piece at a time, and then continues with the log.
#[test]
fn leader_sends_the_snapshot_in_pieces() {
    let mut node = leader();
    for (offset, length) in [(0, 10), (10, 10), (20, 5)] {
        let sent = node.expect_request(2);
        assert_eq!(piece(&sent), &snapshot(at(1, 5), 25).piece(offset, length));
        assert_eq!(node.next_request(2), None, "only one piece is in flight");
        node.accept(2, &sent);
    }
    assert_eq!(node.matched(2), Some(5));
    assert_eq!(node.expect_request(2).append().previous, at(1, 5));
}

/// A lost piece is sent again. The peer reports how many bytes it has, which is 0 after a restart.
#[test]
fn interrupted_transfer_is_resumed() {
    let mut node = leader();
    node.accept_next(2);
    let lost = node.expect_request(2);
    node.core.on_lost(node.now, 2, lost.context);
    node.advance(ms(26)); // The retry follows after half a heartbeat interval.
    let again = node.expect_request(2);
    assert_eq!(piece(&again).offset, 10);
    assert_eq!(again.request, lost.request);
    node.reply(2, &again, Answer::Have(0));
    assert_eq!(piece(&node.expect_request(2)).offset, 0);
}

#[test]
fn transfer_is_completed_although_there_is_a_newer_snapshot() {
    let mut node = leader();
    let first = node.expect_request(2);
    node.accept_all(&[3]);
    node.apply().unwrap();
    node.compact(7);
    node.accept(2, &first);
    let next = node.expect_request(2);
    assert_eq!(piece(&next).last, at(1, 5));
    assert_eq!(piece(&next).offset, 10);
}

/// Section 7: with the last piece, the snapshot replaces the log. The reply waits until it is
/// durable.
#[test]
fn follower_installs_the_snapshot_with_its_last_piece() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    let complete = snapshot(at(2, 9), 15);
    assert_eq!(node.handle(2, install(3, &complete, 0, 10)).answer, Answer::Have(10));
    assert_eq!(node.core.log().last(), at(1, 2));

    // The last piece takes effect once it is durable.
    let reply = node.receive(2, install(3, &complete, 10, 5));
    assert_eq!(node.core.committed(0, MAX_ENTRIES).snapshot, None, "it is not durable yet");
    assert_eq!(node.answer(reply), None);
    node.flush();
    assert_eq!(node.answer(reply), Some(Answer::Have(15)));
    assert_eq!(node.core.log().last(), at(2, 9));
    assert_eq!(node.core.commit(), 9);
    assert_eq!(node.disk.snapshot.as_ref(), Some(&complete));
    assert_eq!(node.disk.entries.len(), 0);

    // The state machine gets the snapshot, and then the entries after it.
    node.handle(2, append(3, at(2, 9), &[3], 10));
    let next = node.core.committed(0, MAX_ENTRIES);
    assert_eq!(next.snapshot, Some(complete));
    assert_eq!(next.first, 10);
    assert_eq!(next.entries.len(), 1);
    assert_eq!(node.core.committed(9, MAX_ENTRIES).snapshot, None, "it is restored once");
}

/// The answer always reports how many bytes the follower has.
#[test]
fn duplicate_and_reordered_pieces_are_ignored() {
    let mut node = TestNode::new(3);
    let complete = snapshot(at(1, 9), 30);
    for (offset, received) in [(0, 10), (0, 10), (20, 10), (10, 20), (20, 30), (20, 30)] {
        let reply = node.handle(2, install(1, &complete, offset, 10));
        assert_eq!(reply.answer, Answer::Have(received), "after the piece at {offset}");
    }
    assert_eq!(node.core.log().last(), at(1, 9), "the duplicate is not saved");
    assert_eq!(node.start_save(), None);
}

/// A newer snapshot starts at offset 0. So does that of another leader, which may serialize the
/// same state differently.
#[test]
fn pieces_of_different_snapshots_are_never_mixed() {
    let mut node = TestNode::new(3);
    let old = snapshot(at(1, 9), 30);
    let new = snapshot(at(1, 12), 20);
    node.handle(2, install(1, &old, 0, 10));

    // The same leader switches to a newer snapshot.
    assert_eq!(node.handle(2, install(1, &new, 10, 10)).answer, Answer::Have(0));
    assert_eq!(node.handle(2, install(1, &new, 0, 10)).answer, Answer::Have(10));

    // The leader of term 2 sends a snapshot of the same position.
    assert_eq!(node.handle(3, install(2, &new, 10, 10)).answer, Answer::Have(0));
    assert_eq!(node.handle(3, install(2, &new, 0, 10)).answer, Answer::Have(10));
    assert_eq!(node.handle(2, install(1, &new, 10, 10)).answer, Answer::No, "that term is over");
    assert_eq!(node.handle(3, install(2, &new, 10, 10)).answer, Answer::Have(20));
    assert_eq!(node.handle(3, install(2, &old, 0, 10)).answer, Answer::Have(30), "already covered");
    assert_eq!(node.core.log().last(), at(1, 12));
}

/// A follower that crashes during a transfer keeps its old log, and asks for the whole snapshot
/// again.
#[test]
fn restarted_follower_begins_again() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    let complete = snapshot(at(1, 9), 20);
    node.handle(2, install(1, &complete, 0, 10));
    node.receive(2, install(1, &complete, 10, 10));
    // The last piece has not been saved.
    node.restart();
    assert_eq!(node.core.log().last(), at(1, 2));
    assert_eq!(node.core.commit(), 0);
    assert_eq!(node.handle(2, install(1, &complete, 10, 10)).answer, Answer::Have(0));
}

/// Section 7: "If instead the follower receives a snapshot that describes a prefix of its log ...
/// entries following the snapshot are still valid and must be retained."
#[test]
fn snapshot_of_a_prefix_keeps_the_rest() {
    let mut node = TestNode::with_disk(3, disk(2, &[1, 1, 2, 2]));
    let reply = node.handle(2, install(2, &snapshot(at(2, 3), 9), 0, 9));
    assert_eq!(reply.answer, Answer::Have(9), "the log covers the snapshot");
    assert_eq!(node.terms(), vec![1, 1, 2, 2]);
    assert_eq!(node.core.commit(), 3);
}

/// Entry 3 has term 2 in the log, but term 3 in the snapshot.
#[test]
fn snapshot_that_conflicts_with_the_log_replaces_all_of_it() {
    let mut node = TestNode::with_disk(3, disk(2, &[1, 2, 2, 2]));
    node.handle(2, install(3, &snapshot(at(3, 3), 9), 0, 9));
    assert_eq!(node.core.log().last(), at(3, 3));
    assert_eq!(node.disk.entries.len(), 0);
}

/// Section 7: a snapshot includes the latest configuration as of its last entry.
#[test]
fn snapshot_contains_the_membership() {
    let mut node = TestNode::new(3);
    let complete = Snapshot { members: Arc::new(Membership::new([2, 3])), ..snapshot(at(1, 9), 4) };
    node.handle(2, install(1, &complete, 0, 4));
    assert_eq!(node.core.role(), RoleName::Learner);
    assert_eq!(node.core.deadline(), None);
    node.restart();
    assert_eq!(node.core.role(), RoleName::Learner, "the membership is durable");
    assert_eq!(node.core.committed(0, MAX_ENTRIES).snapshot, Some(complete));
}

/// The disk can then delete everything that it stored before.
#[test]
fn save_with_a_snapshot_repeats_the_later_entries() {
    let mut node = TestNode::new(1);
    node.become_leader();
    for _ in 0..4 {
        node.propose("work");
    }
    node.flush();
    node.applied = 3;
    let taken = node.compact(1);
    assert_eq!(node.core.log().base(), at(0, 0), "a short log is kept for lagging peers");

    let save = node.start_save().unwrap();
    assert_eq!(save.snapshot.as_ref(), Some(&taken));
    assert_eq!(save.hard_state, None);
    let tail = save.tail.as_ref().unwrap();
    assert_eq!(tail.from, 4);
    assert_eq!(tail.entries.len(), 2);

    node.finish_save(save);
    node.restart();
    assert_eq!(node.core.log().base(), at(1, 3));
    assert_eq!(node.core.log().last(), at(1, 5));
}

#[test]
fn lagging_node_catches_up_with_a_snapshot_and_the_later_entries() {
    let mut cluster = Cluster::with_config(3, |config| {
        config.chunk = 3;
        config.snapshot_after = 1;
    });
    cluster.elect(1);
    cluster.isolate(3);
    for round in 0..9 {
        cluster.core(1).propose(command(&round.to_string())).unwrap();
    }
    cluster.run(ms(100));

    let last = cluster.core(1).log().position(8).unwrap();
    let taken = snapshot(last, 20);
    cluster.core(1).compact(taken.clone());
    cluster.heal();
    cluster.run(ms(400));

    let node = &cluster.nodes[&3];
    assert_eq!(node.disk.snapshot, Some(taken));
    assert_eq!(node.commands(), ["7", "8"]);
    assert_eq!(node.core.commit(), cluster.nodes[&1].core.commit());
}

#[test]
fn appends_work_after_an_aborted_transfer() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    node.handle(2, install(1, &snapshot(at(1, 9), 30), 0, 10));
    node.handle(3, append(2, at(1, 2), &[2], 3));
    assert_eq!(node.terms(), vec![1, 1, 2]);
    assert_eq!(node.core.commit(), 3);
    assert_eq!(node.apply(), Some(3));
    assert_eq!(node.handle(3, heartbeat(2)).answer, Answer::Yes);
}
