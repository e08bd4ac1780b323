//! Tests of a running election `Node`: failover, saving epochs, overload and stopping.
//!
//! A node is started with two callbacks: `send` passes a message to the network, and `save` writes
//! an epoch to disk. The tests replace both, and run on tokio's paused clock, which jumps ahead
//! whenever all tasks are waiting.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bully::{Body, Config, Message, NodeId, Token};
use election_tests::simulation::MAX_DELAY;
use election_tests::variants::{self, Variant};
use tokio::sync::{mpsc, watch};
use tokio::time::{advance, timeout};

use super::{INBOX_CAPACITY, variant::Node};
use crate::RECOVERY_DELAYS;
use crate::adapter::{Bully, config};

/// No wait in these tests takes this long unless it would never end.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A message that node 2 has to answer.
const REQUEST: Message = Message { from: 1, to: 2, body: Body::Election };

impl Variant<Bully> for Node {
    fn start<S: Future<Output = ()> + Send + 'static>(
        id: NodeId,
        cluster: &[NodeId],
        saved: u64,
        save: impl FnMut(u64) -> S + Send + 'static,
        send: impl FnMut(Message) + Send + 'static,
    ) -> Self {
        Node::start(config(id, cluster, MAX_DELAY), saved, save, send)
    }

    fn receive(&self, message: Message) {
        self.receive(message);
    }

    fn token_rejected(&self, seen: Token) {
        self.token_rejected(seen);
    }

    fn leader(&self) -> watch::Receiver<Option<Token>> {
        self.leader()
    }
}

/// Node 2 of two. The tests start it with a saved epoch of 6, so it first tries to lead in epoch 7.
fn highest_node() -> Config {
    config(2, &[1, 2], MAX_DELAY)
}

/// Node 2 of three. It leads once node 3 has failed to answer.
fn middle_node() -> Config {
    config(2, &[1, 2, 3], MAX_DELAY)
}

/// Returns `None` if the node still knows no leader after `TIMEOUT`.
async fn wait_for_leader(node: &Node) -> Option<Token> {
    let mut leader = node.leader();
    let token = timeout(TIMEOUT, leader.wait_for(Option::is_some)).await.ok()?;
    *token.unwrap()
}

/// Returns the next message, or `None` if the channel is closed. Panics after `TIMEOUT`.
async fn recv_or_panic<T>(receiver: &mut mpsc::Receiver<T>) -> Option<T> {
    timeout(TIMEOUT, receiver.recv()).await.expect("nothing was received")
}

/// The rules that this checks after every event are in `tools/testing/election-tests`.
#[test]
fn nodes_follow_their_model_and_elect_the_highest_after_random_faults() {
    variants::run::<Bully, Node>(INBOX_CAPACITY);
}

#[tokio::test(start_paused = true)]
async fn a_node_leads_only_once_its_epoch_is_saved() {
    let (report_save, mut started_saves) = mpsc::channel(1);
    let (finish_save, finished) = watch::channel(0);
    let save = move |epoch| {
        report_save.try_send(epoch).unwrap();
        let mut finished = finished.clone();
        async move { drop(finished.wait_for(|&saved| saved >= epoch).await) }
    };
    let node = Node::start(highest_node(), 6, save, |_| ());

    assert_eq!(recv_or_panic(&mut started_saves).await, Some(7));
    assert_eq!(wait_for_leader(&node).await, None);

    // The node learns of a greater token during the save, so it has to save another epoch first.
    node.token_rejected(Token { epoch: 41, id: 1 });
    finish_save.send_replace(7);
    assert_eq!(recv_or_panic(&mut started_saves).await, Some(42));
    assert_eq!(wait_for_leader(&node).await, None);

    finish_save.send_replace(42);
    assert_eq!(wait_for_leader(&node).await, Some(Token { epoch: 42, id: 2 }));
}

#[tokio::test(start_paused = true)]
async fn a_flooded_node_keeps_its_deadlines_and_yields_to_other_tasks() {
    // Every message that the node sends brings it another request, so it is never idle.
    let node = Arc::new_cyclic(|node: &Weak<Node>| {
        let node = node.clone();
        let send = move |_| node.upgrade().unwrap().receive(REQUEST);
        Node::start(middle_node(), 0, |_| ready(()), send)
    });

    for _ in 0..RECOVERY_DELAYS {
        advance(MAX_DELAY).await;
    }
    assert!(node.leader().borrow().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_dropped_node_reports_no_leader_and_drops_its_callbacks() {
    // The callback owns the sender, so the channel closes when the node drops the callback.
    let (held_by_send, mut closed) = mpsc::channel::<()>(1);
    let node = Node::start(highest_node(), 6, |_| ready(()), move |_| _ = &held_by_send);
    let leader = node.leader();
    wait_for_leader(&node).await.unwrap();

    drop(node);
    assert_eq!(recv_or_panic(&mut closed).await, None);
    assert_eq!(*leader.borrow(), None);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_node_drops_messages_instead_of_queueing_them_all() {
    let (network, sent) = mpsc::channel(5_000);
    let send = move |message| {
        let _ = network.try_send(message);
    };
    let (finish_save, finished) = watch::channel(false);
    let save = move |_| {
        let mut finished = finished.clone();
        async move { drop(finished.wait_for(|&is_saved| is_saved).await) }
    };
    let node = Node::start(middle_node(), 0, save, send);
    assert_eq!(wait_for_leader(&node).await, None, "it is stuck in `save`");

    for _ in 0..100_000 {
        node.receive(REQUEST);
    }
    finish_save.send_replace(true);
    wait_for_leader(&node).await.unwrap();

    // Each variant buffers at most about a thousand messages.
    assert!(sent.len() < 2_000, "{} answers were queued", sent.len());
}
