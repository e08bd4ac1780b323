//! kanal 0.1.1: a cancelled `recv` loses a message. Its documentation says so.
//!
//! A sender writes the message directly into the future of a waiting receiver.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use cancel_anywhere::Checker;
use cancel_anywhere_found::exchange;
use tokio::task::yield_now;

use crate::assert_found;

#[test]
fn checker() {
    let result = Checker::new().run(async || {
        exchange(
            kanal::bounded_async(1),
            async |sender, message| sender.send(message).await.unwrap(),
            async |receiver| receiver.recv().await.ok(),
        )
        .await;
    });
    assert_found(result, "is lost");
}

#[tokio::test]
async fn plain_tokio() {
    let (sender, receiver) = kanal::bounded_async(1);
    let task_receiver = receiver.clone();
    let task = tokio::spawn(async move { task_receiver.recv().await });
    yield_now().await; // The task is now waiting.

    sender.send("message").await.unwrap();
    task.abort();

    assert!(task.await.is_err(), "the task did not get the message");
    assert_eq!(receiver.try_recv(), Ok(None), "and it is not in the channel either");
}
