//! A server handles two requests at a time. Its queue is bounded, so that clients have to wait when
//! it is busy. Yet under load no client ever waits, and the server runs out of memory.
//!
//! Fix `serve`, so that the requests that cannot start yet stay in the queue, except for one that
//! it may hold ready. The next one must start as soon as any has ended, even with a panic. When the
//! queue closes, every request must still run to its end, and `serve` must return, before or after
//! that. The future must be `Send`, and must wait without polling in a loop or blocking its thread.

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
        let permits = Arc::clone(&permits);
        tokio::spawn(async move {
            let permit = permits.acquire_owned().await.expect("it is never closed");
            request.await;
            drop(permit);
        });
    }
}
