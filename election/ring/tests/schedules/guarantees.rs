//! Tests that a `Node` loses no wakeup, however its task and its callers are interleaved.
//!
//! `holds(n, scenario)` runs a scenario under every thread schedule with up to `n` preemptions, and
//! fails if any of them panics or deadlocks. It returns the number of schedules, which each test
//! checks to be sure that it explored something. Timeouts never fire in these tests.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::future::ready;
use std::time::Duration;

use interleave::{block_on, holds, until_others_wait};
use ring::{Claim, Core, Message, Token};
use tokio::sync::mpsc;
use tokio::task::yield_now;

use super::variant::Node;

const MAX_DELAY: Duration = Duration::from_hours(1);

#[test]
fn a_subscriber_sees_a_new_leader_and_then_the_node_stopping() {
    let schedules = holds(2, || {
        let core = Core::new(1, [1, 2], MAX_DELAY, 0);
        let send = |_to, _message| ();
        let save = |_epoch| ready(());
        let node = Node::start(core, send, save);
        let mut leader = node.leader();
        until_others_wait();

        let token = Token { epoch: 9, id: 2 };
        node.receive(2, Message::Claim(Claim { token, elected: true, sequence: 1 }));
        block_on(leader.wait_for(|&known| known == Some(token))).unwrap();

        drop(node);
        block_on(leader.wait_for(Option::is_none)).unwrap();
    });
    assert!(schedules > 10);
}

#[test]
fn a_claim_that_arrives_during_a_save_is_acknowledged() {
    let schedules = holds(2, || {
        let (network, mut sent) = mpsc::channel(8);
        let send = move |_to, message| {
            let _ = network.try_send(message);
        };
        let core = Core::new(2, [1, 2], MAX_DELAY, 0);
        let save = |_epoch| yield_now();
        let node = Node::start(core, send, save);

        // Node 2 gets its own claim back and saves the epoch, while that of node 1 arrives.
        for id in [2, 1] {
            let token = Token { epoch: 1, id };
            node.receive(1, Message::Claim(Claim { token, elected: false, sequence: 1 }));
        }

        // If an acknowledgment never comes, the checker reports a deadlock.
        let mut acknowledgments = 0;
        while acknowledgments < 2 {
            let message = block_on(sent.recv()).unwrap();
            if message == Message::Ack {
                acknowledgments += 1;
            }
        }
    });
    assert!(schedules > 10);
}

#[test]
fn an_idle_leader_notices_that_its_token_was_rejected() {
    let schedules = holds(2, || {
        let node = Node::start(Core::new(1, [1], MAX_DELAY, 0), |_, _| (), |_| ready(()));
        until_others_wait();

        node.token_rejected(Token { epoch: 8, id: 2 });
        let expected = Some(Token { epoch: 9, id: 1 });
        block_on(node.leader().wait_for(|&token| token == expected)).unwrap();
    });
    assert!(schedules > 1);
}
