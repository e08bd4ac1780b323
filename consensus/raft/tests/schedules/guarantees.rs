//! Checks that a Raft node's threads neither lose a wakeup nor deadlock when the node is dropped.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//! The last three arguments of `Node::start` are the callbacks `save`, `send` and `apply`, and
//! `drop` replaces an unused one.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions. It
//! returns the number of schedules, which each test checks to be sure that it explored something.

use std::sync::mpsc::sync_channel;
use std::time::Duration;

use interleave::holds;
use raft::figure2::{Body, EntryId};
use raft::{Entry, Message};

use super::variant::Node;

/// Node 2, the leader, sends a command that is already committed.
fn committed_command(command: u32) -> Message<u32> {
    let body = Body::AppendEntries {
        prev_log: EntryId { term: 0, index: 0 },
        entries: vec![Entry { term: 1, command }],
        leader_commit: 1,
    };
    Message { from: 2, to: 1, term: 1, body }
}

#[test]
fn a_committed_command_is_applied() {
    let schedules = holds(1, || {
        let (report, applied) = sync_channel(1);
        let apply = move |command| report.send(command).unwrap();
        let node = Node::start(1, &[1, 2], Vec::new(), drop, drop, apply);

        node.receive(committed_command(7));
        assert_eq!(applied.recv(), Ok(7));
    });
    assert!(schedules > 1);
}

#[test]
fn a_node_can_be_dropped_at_any_moment() {
    let schedules = holds(2, || {
        let node = Node::start(1, &[1], Vec::new(), drop, drop, |_: u32| ());
        let result = node.propose(7, Duration::from_secs(1));
        assert!(result.is_err(), "it is not the leader yet");

        // This joins the node's threads. The checker reports a deadlock if one of them never exits.
        drop(node);
    });
    assert!(schedules > 5);
}
