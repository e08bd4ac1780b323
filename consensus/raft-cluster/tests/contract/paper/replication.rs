//! Log replication (section 5.3).

use raft_cluster::Term;
use raft_cluster::message::Answer;

use crate::test_node::{TestNode, append, at, disk, heartbeat, ms};

/// Section 5.2: an idle leader sends an empty append to every follower once per heartbeat interval.
#[test]
fn leader_sends_heartbeats() {
    let mut node = TestNode::leader(3);
    for _ in 0..3 {
        node.advance(ms(49));
        assert!(node.all_requests(2).is_empty() && node.all_requests(3).is_empty(), "too early");
        node.advance(ms(1));
        for peer in [2, 3] {
            let sent = node.expect_request(peer);
            assert!(sent.append().entries.is_empty());
            assert_eq!(node.next_request(peer), None, "it is sent once");
            node.accept(peer, &sent);
        }
    }
}

/// Section 5.3: a command becomes an entry of the leader's term. It is sent to all followers, along
/// with the position of the previous entry.
#[test]
fn leader_starts_replication() {
    let mut node = TestNode::leader(3);
    let term = node.core.term();
    let last = node.core.log().last();
    assert_eq!(node.propose("work"), at(term, last.index + 1));
    for peer in [2, 3] {
        let sent = node.expect_request(peer);
        let append = sent.append();
        assert_eq!(append.previous, last);
        assert_eq!(append.commit, last.index);
        assert_eq!(append.entries[0], *node.core.log().entry(last.index + 1).unwrap());
    }
    assert_eq!(node.core.commit(), last.index, "no follower has it yet");
}

/// Section 5.3: "If the follower does not find an entry in its log with the same index and term,
/// then it refuses the new entries". Its answer says where the leader should retry.
#[test]
fn follower_checks_the_previous_entry() {
    let cases = [
        (at(0, 0), Answer::Yes),
        (at(1, 1), Answer::Yes),
        (at(2, 2), Answer::Yes),
        (at(1, 2), Answer::Differs(2)),
        (at(3, 3), Answer::Differs(3)),
        (at(3, 9), Answer::Differs(3)),
    ];
    for (previous, answer) in cases {
        let mut node = TestNode::with_disk(3, disk(2, &[1, 2]));
        let reply = node.handle(2, append(3, previous, &[], 0));
        assert_eq!(reply.answer, answer, "{previous}");
        assert_eq!(node.terms(), [1, 2]);
        assert_eq!(node.core.leader(), Some(2), "the sender is the leader either way");
    }
}

/// Section 5.3: "If an existing entry conflicts with a new one (same index but different terms), delete
/// the existing entry and all that follow it. Append any new entries not already in the log."
#[test]
fn follower_appends() {
    let cases: [(_, &[Term], &[Term]); 6] = [
        (at(2, 2), &[3], &[1, 2, 3]),
        (at(1, 1), &[3, 4], &[1, 3, 4]),
        (at(0, 0), &[1], &[1, 2]),
        (at(0, 0), &[3], &[3]),
        (at(1, 1), &[2], &[1, 2]),
        (at(1, 1), &[2, 4], &[1, 2, 4]),
    ];
    for (previous, sent, expected) in cases {
        let mut node = TestNode::with_disk(3, disk(2, &[1, 2]));
        let reply = node.handle(2, append(5, previous, sent, 0));
        assert_eq!(reply.answer, Answer::Yes);
        assert_eq!(node.terms(), expected.to_vec());
        let on_disk: Vec<_> = node.disk.entries.iter().map(|entry| entry.term).collect();
        assert_eq!(on_disk, expected, "the disk matches the log");
    }
}

/// Section 5.3: "a leader never overwrites or deletes entries in its log".
#[test]
fn leader_only_appends() {
    let mut node = TestNode::with_disk(3, disk(2, &[1, 2, 2]));
    node.become_leader();
    assert_eq!(node.terms(), [1, 2, 2, 3]);
    let probe = node.expect_request(2);
    node.reply(2, &probe, Answer::Differs(1));
    node.accept_all(&[2, 3]);
    assert_eq!(node.terms(), [1, 2, 2, 3]);
    assert_eq!(node.try_receive(3, append(3, at(0, 0), &[3], 0)), None);
    assert_eq!(node.terms(), [1, 2, 2, 3]);
}

/// Section 5.3: requests are idempotent, even if later ones have been handled in between.
#[test]
fn duplicate_append_changes_nothing() {
    let mut node = TestNode::with_disk(3, disk(2, &[1]));
    let first = append(2, at(1, 1), &[2, 2], 1);
    node.handle(2, first.clone());
    node.handle(2, append(2, at(2, 3), &[2, 2], 3));
    assert_eq!(node.handle(2, first).answer, Answer::Yes);
    assert_eq!(node.terms(), vec![1, 2, 2, 2, 2]);
    assert_eq!(node.core.commit(), 3);
    assert_eq!(node.start_save(), None, "there is nothing to write");
}

/// Section 5.1: a follower also answers a request that it has seen before.
#[test]
fn follower_answers_each_heartbeat() {
    let mut node = TestNode::new(3);
    for _ in 0..3 {
        assert_eq!(node.handle(2, heartbeat(1)).answer, Answer::Yes);
    }
}
