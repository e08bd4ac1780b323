//! Threads that compete for a while.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// What threads did side by side.
#[derive(Debug)]
pub struct Race {
    pub operations: u64,
    /// From the first start to the last end.
    pub time: Duration,
}

impl Race {
    /// The time that so many operations take at this pace.
    pub fn time_of(&self, operations: u64) -> Duration {
        self.time.mul_f64(operations as f64 / self.operations.max(1) as f64)
    }
}

/// Has threads compete until `limit` is over: each starts with the others, works until `stop` is
/// raised, and says how much it did. A number of operations instead would end before the last
/// threads are awake, and measure threads that never met.
pub fn race(threads: usize, limit: Duration, work: impl Fn(&AtomicBool) -> u64 + Sync) -> Race {
    let (gate, stop) = (Barrier::new(threads + 1), AtomicBool::new(false));
    let run = || {
        gate.wait();
        let start = Instant::now();
        let done = work(&stop);
        (start, Instant::now(), done)
    };
    let spans: Vec<_> = thread::scope(|scope| {
        let started: Vec<_> = (0..threads).map(|_| scope.spawn(run)).collect();
        gate.wait();
        #[expect(clippy::disallowed_methods, reason = "what is waited for is the time itself")]
        thread::sleep(limit);
        stop.store(true, Ordering::Relaxed);
        started.into_iter().map(|thread| thread.join().expect("the work does not panic")).collect()
    });
    let start = spans.iter().map(|span| span.0).min().expect("at least one thread");
    let end = spans.iter().map(|span| span.1).max().expect("at least one thread");
    Race { operations: spans.iter().map(|span| span.2).sum(), time: end - start }
}
