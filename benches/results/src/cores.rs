//! Checks whether other programs are using the cores, which can change a benchmark's winner.
//!
//! A thread on each core does nothing but read the clock, so a jump in its readings is time in which
//! it did not run. How fast a core is does not matter, so hyperthreads and efficiency cores pass.

use std::num::NonZeroUsize;
use std::thread;
use std::time::{Duration, Instant};

/// Several time slices of the scheduler, but much less than the 100 ms in which a container's CPU
/// limit pauses it at most once.
const ROUND: Duration = Duration::from_millis(20);

/// A longer step of the clock means that the thread was preempted.
const MAX_STEP: Duration = Duration::from_micros(100);

/// Returns the number of cores that this process may use.
pub fn count() -> usize {
    thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

/// Returns whether something else keeps a core busy. It takes about 60 ms if not.
///
/// A busy core disturbs every round, whereas a passing blip or a CPU limit disturbs only some.
pub fn are_busy() -> bool {
    let mut quiet_rounds = 0;
    for _ in 0..25 {
        quiet_rounds += u32::from(run_round() < ROUND / 10);
        if quiet_rounds == 3 {
            return false;
        }
    }
    true
}

/// Returns the most time that one of the threads has lost.
fn run_round() -> Duration {
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for _ in 0..count() {
            // A thread that has to wait for a core before it first runs loses that time too.
            let start = Instant::now();
            threads.push(scope.spawn(move || watch_clock(start)));
        }
        let lost = threads.into_iter().map(|thread| thread.join().expect("it does not panic"));
        lost.max().expect("there is a core")
    })
}

/// Reads the clock for one round, and returns the time in which this thread did not run.
fn watch_clock(start: Instant) -> Duration {
    let mut previous = start;
    let mut lost = Duration::ZERO;
    while previous - start < ROUND {
        let now = Instant::now();
        lost += (now - previous).saturating_sub(MAX_STEP);
        previous = now;
    }
    lost
}
