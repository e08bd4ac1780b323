//! Tests of one running node: saving epochs, overload and stopping.
//!
//! A node is started with two callbacks: `send` passes a message to the network, and `save` writes
//! an epoch to disk. The tests replace both, and need tokio's paused clock, which jumps ahead
//! whenever all tasks are waiting. They start node 2, which has to answer a `request` from node 1.

use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{advance, timeout};

use crate::Election;
use crate::simulation::MAX_DELAY;
use crate::variants::Variant;

/// No wait in these tests takes this long unless it would never end.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns `None` if the node still knows no leader after `TIMEOUT`.
async fn wait_for_leader<E: Election>(node: &impl Variant<E>) -> Option<E::Token> {
    let mut leader = node.leader();
    let token = timeout(TIMEOUT, leader.wait_for(Option::is_some)).await.ok()?;
    *token.unwrap()
}

/// Returns the next message, or `None` if the channel is closed. Panics after `TIMEOUT`.
async fn recv_or_panic<T>(receiver: &mut mpsc::Receiver<T>) -> Option<T> {
    timeout(TIMEOUT, receiver.recv()).await.expect("a callback is not called, or not dropped")
}

pub async fn a_node_leads_only_once_its_epoch_is_saved<E: Election, V: Variant<E>>() {
    let (report_save, mut started_saves) = mpsc::channel(1);
    let (finish_save, finished) = watch::channel(0);
    let save = move |epoch| {
        report_save.try_send(epoch).unwrap();
        let mut finished = finished.clone();
        async move { drop(finished.wait_for(|&saved| saved >= epoch).await) }
    };
    let node = V::start(2, &[1, 2], 6, save, |_| ());

    let epoch = recv_or_panic(&mut started_saves).await;
    assert_eq!(epoch, Some(7), "a restarted node must go past its saved epoch, or tokens repeat");
    assert_eq!(wait_for_leader(&node).await, None, "it leads before its epoch is saved");

    // The node learns of a greater token during the save, so it has to save another epoch first.
    node.token_rejected(E::token(41, 1));
    finish_save.send_replace(7);
    assert_eq!(recv_or_panic(&mut started_saves).await, Some(42), "it must exceed that token");
    assert_eq!(wait_for_leader(&node).await, None, "it leads before its epoch is saved");

    finish_save.send_replace(42);
    assert_eq!(wait_for_leader(&node).await, Some(E::token(42, 2)));
}

pub async fn a_flooded_node_keeps_its_deadlines_and_yields_to_other_tasks<
    E: Election,
    V: Variant<E>,
>(
    request: E::Message,
) {
    // Every message that the node sends brings it another request, so it is never idle.
    let node = Arc::new_cyclic(|node: &Weak<V>| {
        let node = node.clone();
        let send = move |_| node.upgrade().unwrap().receive(request);
        V::start(2, &[1, 2, 3], 0, |_| ready(()), send)
    });

    for _ in 0..E::RECOVERY_DELAYS {
        advance(MAX_DELAY).await;
    }
    assert!(node.leader().borrow().is_some());
}

pub async fn a_dropped_node_reports_no_leader_and_drops_its_callbacks<
    E: Election,
    V: Variant<E>,
>() {
    // The callback owns the sender, so the channel closes when the node drops the callback.
    let (held_by_send, mut closed) = mpsc::channel::<()>(1);
    let node = V::start(2, &[1, 2], 6, |_| ready(()), move |_| _ = &held_by_send);
    let leader = node.leader();
    wait_for_leader(&node).await.expect("a node that hears from no higher one must lead");

    drop(node);
    assert_eq!(recv_or_panic(&mut closed).await, None);
    assert_eq!(*leader.borrow(), None);
}

pub async fn a_stalled_node_drops_messages_instead_of_queueing_them_all<
    E: Election,
    V: Variant<E>,
>(
    request: E::Message,
) {
    let (network, sent) = mpsc::channel(5_000);
    let send = move |message| {
        let _ = network.try_send(message);
    };
    let (finish_save, finished) = watch::channel(false);
    let save = move |_| {
        let mut finished = finished.clone();
        async move { drop(finished.wait_for(|&is_saved| is_saved).await) }
    };
    let node = V::start(2, &[1, 2, 3], 0, save, send);
    assert_eq!(wait_for_leader(&node).await, None, "it is stuck in `save`");

    for _ in 0..100_000 {
        node.receive(request);
    }
    finish_save.send_replace(true);
    wait_for_leader(&node).await.expect("a node that hears from no higher one must lead");

    // Each variant buffers at most about a thousand messages.
    assert!(sent.len() < 2_000, "{} answers were queued", sent.len());
}
