//! The lock variant merges the messages that queue up for a peer while `send` blocks.

use std::sync::mpsc::sync_channel;
use std::thread::sleep;
use std::time::Duration;

use interleave::{calm, holds};
use raft::figure2::{Body, EntryId, Index, Term};
use raft::{Entry, Message};

use super::guarantees::config;
use super::variant::Node;
use super::world::MS;

/// Elects node 1 in term 1, and runs `script` while the `send` of its first heartbeat is blocked.
/// Then it checks what the node sends next.
fn assert_sends(script: fn(&Node<u32, ()>), expected: Vec<Body<u32>>) {
    holds(0, move || {
        calm(|| {
            let (network, sent) = sync_channel(1);
            let send = move |message: Message<u32>| _ = network.send(message.body);
            let node = Node::start(config(1, &[1, 2]), Vec::new(), drop, send, drop);
            assert!(matches!(sent.recv(), Ok(Body::RequestVote { .. })));

            // The reply to this stale message fills the network.
            receive(&node, 0, Body::VoteGranted);
            receive(&node, 1, Body::VoteGranted);
            script(&node);
            drop(node);
            assert_eq!(sent.iter().skip(2).collect::<Vec<_>>(), expected);
        });
    });
}

fn receive(node: &Node<u32, ()>, term: Term, body: Body<u32>) {
    node.receive(Message { from: 2, to: 1, term, body });
    interleave::until_others_wait();
}

/// Proposes commands one by one, so that each gets a message of its own.
fn propose(node: &Node<u32, ()>, count: usize) {
    for _ in 0..count {
        let _ = node.propose(0, Duration::ZERO);
        interleave::until_others_wait();
    }
}

/// Builds a request with the entries of term 1 that follow the index `prev`, up to `last`.
fn append(prev: Index, last: Index, leader_commit: Index) -> Body<u32> {
    let prev_log = EntryId { term: Term::from(prev > 0), index: prev };
    let entries = vec![Entry { term: 1, command: 0 }; last - prev];
    Body::AppendEntries { prev_log, entries, leader_commit }
}

#[test]
fn requests_are_merged_up_to_the_limit_on_entries_and_carry_the_latest_commit_index() {
    let script = |node: &_| {
        propose(node, 10);
        receive(node, 1, Body::AppendAccepted { match_index: 3 });
        propose(node, 60);
    };
    assert_sends(script, vec![append(0, 64, 3), append(64, 70, 3)]);
}

#[test]
fn requests_with_an_overlap_or_a_gap_are_not_merged() {
    let script = |node: &_| {
        propose(node, 9);
        // The next heartbeat repeats four entries, and then a late reply makes the leader skip four.
        receive(node, 1, Body::Rejected { next_index: 2 });
        sleep(20 * MS);
        receive(node, 1, Body::AppendAccepted { match_index: 9 });
        propose(node, 1);
    };
    assert_sends(script, vec![append(0, 9, 0), append(1, 5, 0), append(9, 10, 9)]);
}

#[test]
fn replies_are_merged_only_within_a_term() {
    let script = |node: &_| {
        for (term, last) in [(2, 1), (2, 3), (2, 2), (3, 1)] {
            receive(node, term, append(0, last, 0));
        }
        // The log has three entries of term 1, so these are rejected with the indexes 4, 1 and 4.
        for (term, index) in [(1, 9), (2, 3), (1, 9)] {
            let prev_log = EntryId { term, index };
            receive(node, 3, Body::AppendEntries { prev_log, entries: vec![], leader_commit: 0 });
        }
    };
    let accepted = |match_index| Body::AppendAccepted { match_index };
    assert_sends(script, vec![accepted(3), accepted(1), Body::Rejected { next_index: 1 }]);
}
