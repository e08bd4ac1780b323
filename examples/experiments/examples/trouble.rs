//! Four programs with one bug each, on which to try debugging tools. Each exits after a minute.
//!
//! `cargo run -p experiments --example trouble deadlock`, or `blocked`, `busy`, `grows`

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;
use std::{env, process, thread};

use semaphore::Semaphore;
use tokio::runtime::Runtime;
use tokio::time::sleep;

/// Two threads lock the same two accounts, each in its own order.
fn deadlock() {
    let ann = Mutex::new(100);
    let bob = Mutex::new(100);
    thread::scope(|scope| {
        scope.spawn(|| {
            loop {
                transfer(&ann, &bob);
            }
        });
        scope.spawn(|| {
            loop {
                transfer(&bob, &ann);
            }
        });
    });
}

fn transfer(from: &Mutex<i64>, to: &Mutex<i64>) {
    let mut from = from.lock().unwrap();
    let mut to = to.lock().unwrap();
    *from -= 1;
    *to += 1;
}

/// A task that computes and never awaits keeps all other tasks off its thread.
async fn blocked() {
    tokio::spawn(async { checksum((0..).map(|number: u64| number as u8)) }).await.unwrap();
}

fn checksum(bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(0, |sum, byte| sum.rotate_left(5) ^ u64::from(byte))
}

/// All threads want the same lock, all the time.
fn busy() {
    let hits = Mutex::new(HashMap::new());
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                loop {
                    count(&hits, "/index.html");
                }
            });
        }
    });
}

fn count(hits: &Mutex<HashMap<String, u64>>, page: &str) {
    *hits.lock().unwrap().entry(page.to_owned()).or_default() += 1;
}

/// Each task acquires its permit after it was spawned. Ten can run, and all others pile up.
async fn grows() {
    let limit = Semaphore::new(10);
    loop {
        let limit = limit.clone();
        tokio::spawn(async move {
            let _permit = limit.acquire().await;
            sleep(Duration::from_millis(100)).await;
        });
        sleep(Duration::from_millis(1)).await;
    }
}

/// Reports the state of the runtime every second, from a thread that the runtime cannot block.
fn watch(runtime: &Runtime) {
    let metrics = runtime.metrics();
    let mut previous_counts = vec![0; metrics.num_workers()];
    thread::spawn(move || {
        loop {
            thread::sleep(Duration::from_secs(1));
            println!("{} tasks", metrics.num_alive_tasks());
            for (worker, previous) in previous_counts.iter_mut().enumerate() {
                // The count is odd while the worker is parked, and even while it runs.
                let count = metrics.worker_park_unpark_count(worker);
                if count == *previous && count.is_multiple_of(2) {
                    println!("worker {worker} has not parked for a second");
                }
                *previous = count;
            }
        }
    });
}

fn main() {
    thread::spawn(|| {
        thread::sleep(Duration::from_mins(1));
        process::exit(0);
    });
    let runtime = Runtime::new().unwrap();
    match env::args().nth(1).as_deref() {
        Some("deadlock") => deadlock(),
        Some("busy") => busy(),
        Some("blocked") => {
            watch(&runtime);
            runtime.block_on(blocked());
        }
        Some("grows") => {
            watch(&runtime);
            runtime.block_on(grows());
        }
        _ => {
            eprintln!("usage: trouble deadlock|blocked|busy|grows");
            process::exit(2);
        }
    }
}
