//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions. It
//! returns the number of schedules, which each test checks to be sure that it explored something.

use std::future::ready;
use std::time::Duration;

use bully::{Core, Message, Token};
use interleave::{block_on, holds};
use tokio::sync::mpsc;
use tokio::task::yield_now;

use super::variant::Node;

const MAX_DELAY: Duration = Duration::from_hours(1);

#[test]
fn a_subscriber_sees_a_new_leader_and_then_the_node_stopping() {
    let schedules = holds(2, || {
        let node = Node::start(Core::new(1, [1, 2], MAX_DELAY, 0), |_, _| (), |_| ready(()));
        let mut leader = node.leader();

        node.receive(2, Message::Coordinator { epoch: 9 });
        let expected = Some(Token { epoch: 9, id: 2 });
        block_on(leader.wait_for(|&token| token == expected)).unwrap();

        drop(node);
        block_on(leader.wait_for(Option::is_none)).unwrap();
    });
    assert!(schedules > 10);
}

#[test]
fn a_message_that_arrives_during_a_save_is_answered() {
    let schedules = holds(2, || {
        let (network, mut sent) = mpsc::channel(8);
        let send = move |_, message| _ = network.try_send(message);
        let node = Node::start(Core::new(2, [1, 2], MAX_DELAY, 0), send, |_| yield_now());

        node.receive(1, Message::Election);
        loop {
            let message = block_on(sent.recv()).unwrap();
            if message == Message::Ok {
                break;
            }
        }
    });
    assert!(schedules > 10);
}
