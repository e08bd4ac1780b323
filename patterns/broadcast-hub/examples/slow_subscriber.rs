//! Publishes five messages to two subscribers, of which one cannot keep up.
//!
//! `cargo run -p broadcast-hub --example slow_subscriber`

use broadcast_hub::{Hub, Received};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

const CAPACITY: usize = 2; // Try 1 to 3.

/// The last message that each subscriber has received.
static RECEIVED: [AtomicUsize; 2] = [AtomicUsize::new(0), AtomicUsize::new(0)];

#[tokio::main]
async fn main() {
    let hub = Hub::new(CAPACITY);
    let mut readers = JoinSet::new();
    for (id, millis) in [(1, 10), (2, 500)] {
        let mut subscriber = hub.subscribe();
        readers.spawn(async move {
            while let Some(Received { missed, message }) = subscriber.recv().await {
                log(&format!("subscriber {id}: receives #{message} (missed {missed})"));
                RECEIVED[id - 1].store(message, Ordering::Relaxed);
                sleep(Duration::from_millis(millis)).await;
            }
        });
    }
    for message in 1..=5 {
        log(&format!("publisher: publishes #{message}"));
        hub.publish(message);
        // A full buffer drops its oldest message now, but the subscriber learns of that only later.
        let replaced = message.saturating_sub(CAPACITY);
        if replaced > RECEIVED[1].load(Ordering::Relaxed) {
            log(&format!("subscriber 2: loses #{replaced}"));
        }
        sleep(Duration::from_millis(200)).await;
    }
    hub.close();
    readers.join_all().await;
}

/// Prints an event, with the time since the first one.
fn log(event: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:.1} s  {event}", START.elapsed().as_secs_f64());
}
