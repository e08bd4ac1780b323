//! A web shop puts mails into a queue, and a task sends them. Whenever the shop is restarted, a few
//! customers get no mail, although the queue had accepted it.
//!
//! Fix `run`. Once `stop` has completed, it may first finish the mail that it is sending. Then it
//! must refuse new mails, send each accepted one exactly once, and return. A mail is also accepted
//! if a handler has called `reserve` and is still writing it. The request handlers may drop their
//! senders before the stop, or keep them for much longer. The future must be `Send`, and must wait
//! without polling in a loop or blocking its thread.

use tokio::sync::mpsc::Receiver;

/// Sends the mails from the queue, until `stop` completes.
pub async fn run(
    mut queue: Receiver<usize>,
    stop: impl Future<Output = ()>,
    send: impl AsyncFn(usize),
) {
    let work = async {
        while let Some(mail) = queue.recv().await {
            send(mail).await;
        }
    };
    tokio::select! {
        () = stop => {}
        () = work => {}
    }
}
