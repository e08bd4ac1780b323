//! Well-known ways to shut down badly. The last assertion of each test shows the damage.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use shutdown::Shutdown;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// The server fails, and `main` returns its error with `?`.
///
/// The runtime is dropped, and with it an order that was being saved. Keep the error, call
/// `finish`, and return the error afterwards.
#[test]
fn returning_the_servers_error_loses_work() {
    async fn serve() -> Result<(), &'static str> {
        sleep(SECOND).await;
        Err("the listener failed")
    }

    async fn save_order(is_saved: Arc<AtomicBool>) {
        sleep(SECOND * 2).await;
        is_saved.store(true, SeqCst);
    }

    let is_saved = Arc::new(AtomicBool::new(false));
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let result: Result<(), &str> = runtime.block_on(async {
        let shutdown = Shutdown::new();
        shutdown.spawn("order", save_order(Arc::clone(&is_saved)));
        serve().await?;
        shutdown.finish(SECOND * 10).await;
        Ok(())
    });
    drop(runtime);

    assert!(result.is_err());
    assert!(!is_saved.load(SeqCst), "the order is lost");
}

/// A client listens to an event stream that has no events, and the server waits for it to leave.
///
/// The client stays, so the shutdown takes its whole timeout. End the stream with
/// `take_until(shutdown.stopped())`.
#[tokio::test(start_paused = true)]
async fn an_idle_stream_delays_the_shutdown() {
    let shutdown = Shutdown::new();
    let events = stream::pending::<()>();
    shutdown.spawn("client", events.count());

    let unfinished = shutdown.finish(SECOND * 10).await;
    assert_eq!(unfinished, ["client"]);
}

/// A worker waits for orders and for the stop signal at the same time.
///
/// It exits while an order is still queued. Let it call `recv` until the last sender is dropped.
#[tokio::test(start_paused = true)]
async fn stopping_a_receiver_loses_queued_messages() {
    let shutdown = Shutdown::new();
    let (orders, mut queue) = mpsc::channel(8);
    orders.send("order").await.unwrap();
    shutdown.stop();

    while let Some(Some(order)) = shutdown.run(queue.recv()).await {
        println!("delivered {order}");
    }
    assert_eq!(queue.len(), 1, "the order is never delivered");
}
