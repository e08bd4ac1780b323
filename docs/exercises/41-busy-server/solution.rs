//! Solves the exercise `busy-server`: a limit that reaches the clients.
//!
//! The loop waits for a permit before it spawns a task, and takes nothing from the queue meanwhile.
//! So the queue fills up, and the clients wait in `send`.

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::sync::mpsc::Receiver;

const LIMIT: usize = 2;

/// Runs the requests from the queue, each of which is a future that computes and sends a response.
pub async fn serve(mut queue: Receiver<impl Future<Output = ()> + Send + 'static>) {
    // A semaphore has a number of permits. Acquiring one waits until one is free, and dropping it
    // gives it back.
    let permits = Arc::new(Semaphore::new(LIMIT));
    while let Some(request) = queue.recv().await {
        let permit = Arc::clone(&permits).acquire_owned().await.expect("it is never closed");
        tokio::spawn(async move {
            request.await;
            drop(permit);
        });
    }
}
