//! Solves the exercise `mailer`: a graceful shutdown.
//!
//! `stop` can interrupt only the wait for a mail, and not its sending. Closing the queue then makes
//! all senders fail, while `recv` still returns the mails that were accepted before.

use tokio::sync::mpsc::Receiver;

/// Sends the mails from the queue, until `stop` completes.
pub async fn run(
    mut queue: Receiver<usize>,
    stop: impl Future<Output = ()>,
    send: impl AsyncFn(usize),
) {
    tokio::pin!(stop);
    loop {
        tokio::select! {
            () = &mut stop => break,
            Some(mail) = queue.recv() => send(mail).await,
        }
    }
    queue.close();
    while let Some(mail) = queue.recv().await {
        send(mail).await;
    }
}
