//! Resizes six photos on a pool of two threads. They arrive faster than the workers can keep up.
//!
//! `cargo run -p worker-pool --example resize_photos`

use std::time::{Duration, Instant};
use std::{io, thread};

use worker_pool::{Limits, Pool};

const LIMITS: Limits = Limits { workers: 2, capacity: 2 };

const UPLOAD_MILLISECONDS: u64 = 100;
const RESIZE_MILLISECONDS: [u64; 6] = [1100, 700, 600, 500, 400, 300];

fn main() -> io::Result<()> {
    let start = Instant::now();
    let log = move |event, photo| {
        let time = start.elapsed().as_secs_f64();
        let thread = thread::current();
        let name = thread.name().unwrap_or_default();
        println!("{time:.1} s  {name:8}  {event} photo {photo}");
    };

    let pool = Pool::new(LIMITS)?;
    for (photo, milliseconds) in (1..).zip(RESIZE_MILLISECONDS) {
        if pool.queued() < LIMITS.capacity {
            log("queues", photo);
        } else {
            log("waits for space in the queue for", photo);
        }
        pool.execute(move || {
            log("starts", photo);
            simulate(milliseconds);
            log("finishes", photo);
        });
        simulate(UPLOAD_MILLISECONDS);
    }
    // Waits until all jobs have finished.
    drop(pool);

    let work = Duration::from_millis(RESIZE_MILLISECONDS.iter().sum()).as_secs_f64();
    let elapsed = start.elapsed().as_secs_f64();
    println!("{} workers did {work:.1} s of work in {elapsed:.1} s", LIMITS.workers);
    Ok(())
}

fn simulate(milliseconds: u64) {
    #[expect(clippy::disallowed_methods, reason = "simulates slow work")]
    thread::sleep(Duration::from_millis(milliseconds));
}
