//! Channels that neither lose nor repeat a message when a sender or a receiver is cancelled.
//!
//! `holds` runs a test once for every point at which a marked call can be dropped, and fails if a
//! run panics or hangs. `exchange` marks every send and receive, and checks what arrives.
//! `compete` makes a marked call in three tasks, and then an ordinary one.

use cancel_anywhere::holds;
use cancel_anywhere_found::{compete, exchange, work};
use futures_util::{SinkExt, StreamExt};

#[test]
fn tokio_mpsc() {
    holds(async || {
        exchange(
            tokio::sync::mpsc::channel(1),
            async |sender, message| sender.send(message).await.unwrap(),
            async |receiver| receiver.recv().await,
        )
        .await;
    });
}

#[test]
fn futures_channel_mpsc() {
    holds(async || {
        exchange(
            futures_channel::mpsc::channel(0),
            async |sender, message| sender.send(message).await.unwrap(),
            async |receiver| receiver.next().await,
        )
        .await;
    });
}

#[test]
fn async_channel() {
    holds(async || {
        exchange(
            async_channel::bounded(1),
            async |sender, message| sender.send(message).await.unwrap(),
            async |receiver| receiver.recv().await.ok(),
        )
        .await;
    });
}

#[test]
fn async_broadcast() {
    holds(async || {
        exchange(
            async_broadcast::broadcast(1),
            async |sender, message| _ = sender.broadcast(message).await.unwrap(),
            async |receiver| receiver.recv().await.ok(),
        )
        .await;
    });
}

#[test]
fn flume() {
    for capacity in [0, 1] {
        holds(async move || {
            exchange(
                flume::bounded(capacity),
                async |sender, message| sender.send_async(message).await.unwrap(),
                async |receiver| receiver.recv_async().await.ok(),
            )
            .await;
        });
    }
}

/// One message is passed around, so a cancelled receiver has to pass its wakeup on.
#[test]
fn async_channel_with_several_receivers() {
    holds(async || {
        let (sender, receiver) = async_channel::bounded(1);
        let first_sender = sender.clone();
        tokio::spawn(async move {
            work().await;
            first_sender.try_send(()).unwrap();
        });
        compete((sender, receiver), async |(sender, receiver)| {
            receiver.recv().await.unwrap();
            sender.try_send(()).unwrap();
        })
        .await;
    });
}

/// The same scenario as for `async_channel` above.
#[test]
fn flume_with_several_receivers() {
    holds(async || {
        let (sender, receiver) = flume::bounded(1);
        let first_sender = sender.clone();
        tokio::spawn(async move {
            work().await;
            first_sender.try_send(()).unwrap();
        });
        compete((sender, receiver), async |(sender, receiver)| {
            receiver.recv_async().await.unwrap();
            sender.try_send(()).unwrap();
        })
        .await;
    });
}
