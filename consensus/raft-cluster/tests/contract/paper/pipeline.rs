//! Flow control: which messages a leader keeps in flight to one peer.

use raft_cluster::Stored;
use raft_cluster::message::Answer;

use crate::test_node::{Sent, TestNode, ms};

/// With the overhead of an entry, such a command takes 100 bytes.
const COMMAND_BYTES: usize = 36;

/// Returns a leader whose messages hold three of the entries from [`propose`].
fn leader() -> TestNode {
    let mut node = TestNode::with_config(3, Stored::default(), |config| {
        config.batch = 300;
    });
    node.become_leader_and_replicate();
    node
}

/// Proposes commands that take 100 bytes each.
fn propose(node: &mut TestNode, entries: usize) {
    for _ in 0..entries {
        node.core.propose([0; COMMAND_BYTES].into()).unwrap();
    }
    node.flush();
}

fn lengths(sent: &[Sent]) -> Vec<usize> {
    sent.iter().map(|sent| sent.append().entries.len()).collect()
}

#[test]
fn entries_that_arrive_while_a_message_is_in_flight_are_batched() {
    let mut node = leader();
    propose(&mut node, 1);
    let first = node.expect_request(2);
    assert_eq!(first.append().entries.len(), 1);
    propose(&mut node, 5);
    assert_eq!(node.next_request(2), None);
    node.accept(2, &first);

    for expected in [3, 2] {
        let sent = node.all_requests(2);
        assert_eq!(lengths(&sent), [expected]);
        node.accept(2, &sent[0]);
    }
    assert_eq!(node.next_request(2), None);
    assert_eq!(node.matched(2), Some(7));
}

/// The peer's disk may be slow, and must not delay the heartbeats.
#[test]
fn a_heartbeat_does_not_wait_for_unacknowledged_entries() {
    let mut node = leader();
    propose(&mut node, 1);
    assert_eq!(lengths(&node.all_requests(2)), [1]);
    node.advance(ms(50));
    assert_eq!(lengths(&node.all_requests(2)), [0]);
}

#[test]
fn an_entry_above_the_batch_limit_is_sent_alone() {
    let mut node = leader();
    node.core.propose([0; 5000].into()).unwrap();
    propose(&mut node, 1);
    assert_eq!(lengths(&node.all_requests(2)), [1]);
}

#[test]
fn a_lost_message_is_sent_again_after_a_pause() {
    let mut node = leader();
    propose(&mut node, 3);
    let sent = node.expect_request(2);
    node.core.on_lost(node.now, 2, sent.context);
    assert_eq!(node.next_request(2), None);
    node.advance(ms(26)); // The pause is half a heartbeat interval.
    assert_eq!(node.expect_request(2).request, sent.request);
}

/// A late rejection must not undo an acknowledgment.
#[test]
fn acknowledged_entries_are_not_sent_again() {
    let mut node = leader();
    propose(&mut node, 3);
    let sent = node.expect_request(2);
    node.accept(2, &sent);
    node.reply(2, &sent, Answer::Differs(1));
    assert_eq!(node.matched(2), Some(4));
    assert_eq!(node.next_request(2), None);
}

#[test]
fn a_commit_is_announced_once_without_waiting_for_a_heartbeat_if_configured() {
    for announce_commits in [false, true] {
        let mut node = TestNode::with_config(3, Stored::default(), |config| {
            config.announce_commits = announce_commits;
        });
        node.become_leader_and_replicate();
        propose(&mut node, 1);
        let mut announced = Vec::new();
        for _ in 0..5 {
            for sent in node.all_requests(2) {
                node.accept(2, &sent);
                announced.push(sent.append().commit);
            }
        }
        let count = announced.iter().filter(|commit| **commit == node.core.commit()).count();
        assert_eq!(count, usize::from(announce_commits));
    }
}
