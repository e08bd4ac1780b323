//! Tests that a `Node` loses no wakeup, however its task and its callers are interleaved.
//!
//! `holds(n, scenario)` runs a scenario under every thread schedule with up to `n` preemptions, and
//! fails if any of them panics or deadlocks. It returns the number of schedules, which each test
//! checks to be sure that it explored something. Timeouts never fire in these tests.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::future::ready;
use std::time::Duration;

use interleave::{assert_explored, block_on, holds, until_others_wait};
use ring::{Body, Claim, Config, Message, NodeId, Token};
use tokio::task::yield_now;

use super::variant::Node;

fn config(id: NodeId, cluster: &[NodeId]) -> Config {
    let hour = Duration::from_hours(1);
    Config { id, cluster: cluster.to_vec(), heartbeat_interval: hour, election_timeout: 3 * hour }
}

#[test]
fn a_subscriber_sees_a_new_leader_and_then_the_node_stopping() {
    let schedules = holds(2, || {
        let send = |_message| ();
        let save = |_epoch| ready(());
        let node = Node::start(config(1, &[1, 2]), 0, save, send);
        let mut leader = node.leader();
        until_others_wait();

        let token = Token { epoch: 9, id: 2 };
        let body = Body::Claim(Claim { token, elected: true, sequence: 1 });
        node.receive(Message { from: 2, to: 1, body });
        block_on(leader.wait_for(|&known| known == Some(token))).unwrap();

        drop(node);
        block_on(leader.wait_for(Option::is_none)).unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn an_idle_leader_notices_that_its_token_was_rejected() {
    let schedules = holds(2, || {
        let node = Node::start(config(1, &[1]), 0, |_| ready(()), |_| ());
        until_others_wait();

        node.token_rejected(Token { epoch: 8, id: 2 });
        let expected = Some(Token { epoch: 9, id: 1 });
        block_on(node.leader().wait_for(|&token| token == expected)).unwrap();
    });
    assert_explored(schedules, 2..);
}

/// The first event races with the start of the task. The second can arrive when the task has just
/// reported a leader, and does not wait yet.
#[test]
fn an_event_that_arrives_while_the_task_is_busy_is_handled() {
    let schedules = holds(2, || {
        let node = Node::start(config(1, &[1, 2]), 0, |_| ready(()), |_| ());
        for epoch in [8, 9] {
            let token = Token { epoch, id: 2 };
            let body = Body::Claim(Claim { token, elected: true, sequence: 1 });
            node.receive(Message { from: 2, to: 1, body });
            block_on(node.leader().wait_for(|&known| known == Some(token))).unwrap();
        }
    });
    assert_explored(schedules, 11..);

    // An event can also arrive during a save, or at its end, which takes one more preemption.
    let schedules = holds(3, || {
        let node = Node::start(config(1, &[1]), 0, |_| yield_now(), |_| ());
        for epoch in [4, 8] {
            node.token_rejected(Token { epoch, id: 2 });
            let expected = Some(Token { epoch: epoch + 1, id: 1 });
            block_on(node.leader().wait_for(|&token| token == expected)).unwrap();
        }
    });
    assert_explored(schedules, 11..);
}
