//! Bugs that were found in this implementation.

use raft_cluster::log::Payload;
use raft_cluster::membership::{Change, Membership};
use raft_cluster::message::Answer;
use raft_cluster::rules::{Core, RoleName};
use raft_cluster::{Config, Stored};

use crate::cluster::Cluster;
use crate::test_node::{TestNode, append, at, command, disk, install, ms, snapshot};

/// The leader looked for its first entry after the end of the log, so a read waited for an entry
/// that did not exist.
#[test]
fn a_read_needs_no_write_when_the_whole_log_is_compacted() {
    let mut node = TestNode::leader(3);
    let last = node.apply().unwrap();
    node.compact(10);
    let read = node.core.read().unwrap();
    node.accept_all(&[2, 3]);
    assert_eq!(node.core.confirms(&read), Some(true));
    assert_eq!(read.index, last);
}

/// Such entries used to be acknowledged before the snapshot was durable. After a crash, the leader
/// would then have believed that the follower still had them.
#[test]
fn entries_covered_by_a_snapshot_are_acknowledged_when_it_is_durable() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    let complete = snapshot(at(1, 10), 5);
    let piece_reply = node.receive(2, install(1, &complete, 0, 5));
    let late = node.receive(2, append(1, at(1, 4), &[1, 1], 6));
    let save = node.start_save().unwrap();
    assert_eq!(node.answer(late), None, "only two entries are durable");
    node.finish_save(save);
    assert!(node.answer(piece_reply).is_some() && node.answer(late).is_some());
}

/// The heartbeat refers to entries that were committed and durable before the snapshot arrived.
#[test]
fn a_heartbeat_does_not_wait_for_the_snapshot() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    node.handle(2, append(1, at(1, 2), &[], 2));
    node.receive(2, install(1, &snapshot(at(1, 10), 5), 0, 5));
    let reply = node.receive(2, append(1, at(1, 2), &[], 2));
    assert_eq!(node.answer(reply), Some(Answer::Yes));
}

/// A new leader used to go back to entry 1 after such a loss, and would have sent its whole log or
/// its snapshot again.
#[test]
fn a_lost_first_append_is_repeated_unchanged() {
    let mut node = TestNode::with_disk(3, disk(1, &[1; 50]));
    node.become_leader();
    let lost = node.expect_request(2);
    assert_eq!(lost.append().previous.index, 50);
    node.core.on_lost(node.now, 2, lost.context);
    node.advance(ms(26)); // The retry follows after half a heartbeat interval.
    let again = node.expect_request(2);
    assert_eq!(again.request, lost.request);
}

/// No heartbeats were sent while entries were in flight. If a write took longer than the election
/// timeout, the leader concluded that it had lost its followers.
#[test]
fn slow_follower_disks_do_not_depose_a_busy_leader() {
    let mut node = TestNode::leader(3);
    let term = node.core.term();
    for round in 0..50 {
        node.propose("work");
        node.flush();
        for peer in [2, 3] {
            for sent in node.all_requests(peer) {
                if sent.append().entries.is_empty() {
                    node.accept(peer, &sent);
                }
            }
        }
        node.advance(ms(30));
        assert!(node.core.is_leader(), "deposed in round {round}");
    }
    assert_eq!(node.core.term(), term);
}

/// Such a node used to start no elections, although it may have the only log that can win
/// (dissertation, 4.2.2).
#[test]
fn a_node_whose_removal_is_uncommitted_can_be_elected() {
    let mut node = TestNode::leader(3);
    node.core.propose_change(node.now, Change::Remove(1)).unwrap();
    node.flush();
    node.restart();
    assert!(!node.core.log().membership().contains(1));
    node.become_leader();
    node.accept_all(&[2, 3]);
    assert!(!node.core.is_leader(), "it steps down once the change is committed");
    node.apply();
    assert_eq!(node.core.role(), RoleName::Learner);
    assert_eq!(node.core.deadline(), None);
}

/// The same bug, for a node that one uncommitted change promotes and the next demotes. Seed 43,621
/// of the simulation found it.
#[test]
fn a_voter_between_two_uncommitted_changes_starts_elections() {
    let learner = Membership::new([1, 2]).changed(Change::Learner(3)).unwrap();
    let voter = learner.changed(Change::Voter(3)).unwrap();
    let demoted = voter.changed(Change::Learner(3)).unwrap();
    let mut stored = disk(2, &[1, 2, 2]);
    for (entry, members) in stored.entries.iter_mut().zip([learner, voter, demoted]) {
        entry.payload = Payload::Membership(members.into());
    }
    let mut core = Core::new(Config::joining(3).unwrap(), stored, ms(0)).unwrap();
    core.handle(ms(0), 1, append(2, at(1, 1), &[], 1)).unwrap();
    assert_eq!(core.commit(), 1);
    assert_eq!(core.role(), RoleName::Follower);
    assert!(core.deadline().is_some(), "the others may need its log");
}

/// A removed node used to request votes forever, because it was never told that its removal was
/// committed.
#[test]
fn a_removed_node_learns_of_the_commit_and_stops_its_timer() {
    let mut cluster = Cluster::led_by_node_1();
    let now = cluster.now;
    cluster.core(1).propose_change(now, Change::Remove(3)).unwrap();
    cluster.run(ms(60));
    assert_eq!(cluster.core(3).role(), RoleName::Learner);
    assert_eq!(cluster.core(3).deadline(), None);
    assert_eq!(cluster.core(1).matched().get(&3).copied(), None, "the leader has dropped the peer");
}

/// The leader used to trust the follower's earlier acknowledgments, so it stayed empty until the
/// next election.
#[test]
fn a_follower_that_has_lost_its_log_receives_it_again() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.core(1).propose(command("a")).unwrap();
    cluster.run(ms(100));
    cluster.start(Config::new(3, 1..=3).unwrap(), Stored::default());
    cluster.run(ms(300));
    assert_eq!(cluster.nodes[&3].commands(), ["a"]);
    assert!(cluster.core(1).is_leader());
}
