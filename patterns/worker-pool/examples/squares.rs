//! Submits six slow jobs to two workers, and waits while their queue is full.
//!
//! `cargo run -p worker-pool --example squares`

use std::time::{Duration, Instant};
use std::{sync::LazyLock, thread};
use worker_pool::{Limits, Pool};

const CAPACITY: usize = 2; // Try 1 to 4.

fn main() {
    let pool = Pool::new(Limits { workers: 2, capacity: CAPACITY }).unwrap();
    log("caller: submits six jobs");
    let handles = [1, 2, 3, 4, 5, 6].map(|number| pool.submit(move || slow_square(number)));
    log("caller: has queued the last job");
    let squares = handles.map(|handle| handle.join().unwrap());
    log(&format!("caller: receives {squares:?}"));
}

fn slow_square(number: u64) -> u64 {
    log(&format!("job {number}: starts"));
    thread::sleep(Duration::from_millis(200 + 100 * number));
    log(&format!("job {number}: finishes"));
    number * number
}

/// Prints an event, with the time since the first one.
fn log(event: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:.1} s  {event}", START.elapsed().as_secs_f64());
}
