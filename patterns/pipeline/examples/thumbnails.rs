//! Reads, shrinks and uploads five photos, in three stages that run at the same time.
//!
//! `cargo run -p pipeline --example thumbnails`

use pipeline::{Limits, map};
use std::time::{Duration, Instant};
use std::{sync::LazyLock, thread};

const SHRINKERS: usize = 2; // Try 1 to 5.

fn main() {
    let readers = Limits::with_workers(1);
    let shrinkers = Limits::with_workers(SHRINKERS);
    let photos = map(1..=5, readers, |photo| work("read", photo, 100));
    let thumbnails = map(photos, shrinkers, |photo| work("shrink", photo, 600));
    for thumbnail in thumbnails {
        work("upload", thumbnail, 200);
    }
}

/// Simulates work on a photo, and prints when it began and ended.
fn work(stage: &str, photo: u32, millis: u64) -> u32 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let began = START.elapsed().as_secs_f64();
    thread::sleep(Duration::from_millis(millis));
    println!("{began:.1}-{:.1} s  {stage}: photo {photo}", START.elapsed().as_secs_f64());
    photo
}
