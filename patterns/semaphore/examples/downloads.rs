//! Downloads six files, at most three at a time. The network is simulated by a timer.
//!
//! `cargo run -p semaphore --example downloads`

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

use semaphore::Semaphore;
use tokio::task::JoinSet;

/// How long each file takes to download.
const MILLISECONDS: [u64; 6] = [500, 100, 300, 300, 400, 200];

static RUNNING: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let start = Instant::now();
    let log = move |file, event| {
        println!("{:.1} s  file {file} {event}", start.elapsed().as_secs_f64());
    };

    let limit = Semaphore::new(3);
    let mut downloads = JoinSet::new();
    for (file, milliseconds) in (1..).zip(MILLISECONDS) {
        if limit.available_permits() == 0 {
            log(file, "waits for a permit");
        }
        // Acquiring before spawning limits the number of tasks as well.
        let permit = limit.acquire().await;
        log(file, "takes a permit and starts");
        downloads.spawn(async move {
            download(Duration::from_millis(milliseconds)).await;
            log(file, "finishes and releases its permit");
            drop(permit);
        });
    }
    downloads.join_all().await;

    println!("{} downloads, at most {} at once", MILLISECONDS.len(), PEAK.load(SeqCst));
}

/// Simulates a download, and records the highest number that were in progress at once.
async fn download(duration: Duration) {
    let running = RUNNING.fetch_add(1, SeqCst) + 1;
    PEAK.fetch_max(running, SeqCst);

    #[expect(clippy::disallowed_methods, reason = "simulates the network")]
    tokio::time::sleep(duration).await;

    RUNNING.fetch_sub(1, SeqCst);
}
