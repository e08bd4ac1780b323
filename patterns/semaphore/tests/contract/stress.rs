//! A stress test in which real threads acquire random numbers of permits in every possible way.
//!
//! The threads count the permits that they hold in a separate atomic, which must never exceed the
//! total. The test runs for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use tokio::runtime::Builder;
use tokio_test::task::spawn;

use super::variant::Semaphore;

const TOTAL_PERMITS: usize = 4;
const THREADS: usize = 4;
const OPERATIONS_PER_THREAD: usize = 50;

#[test]
fn random_operations_never_exceed_the_limit_or_lose_a_permit() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the other threads have stopped.
    while Instant::now() < end {
        run_round();
    }
}

fn run_round() {
    let semaphore = Semaphore::new(TOTAL_PERMITS);
    let in_use = Arc::new(AtomicUsize::new(0));
    let (done, finished) = crossbeam_channel::bounded(THREADS);
    for _ in 0..THREADS {
        let semaphore = semaphore.clone();
        let in_use = Arc::clone(&in_use);
        let done = done.clone();
        thread::spawn(move || {
            run_operations(&semaphore, &in_use);
            done.send(()).unwrap();
        });
    }

    // Unlike `join`, a channel can be waited for with a timeout.
    drop(done);
    for _ in 0..THREADS {
        finished.recv_timeout(Duration::from_mins(1)).expect("a thread panicked or hangs");
    }
    assert_eq!(semaphore.available_permits(), TOTAL_PERMITS);
}

fn run_operations(semaphore: &Semaphore, in_use: &AtomicUsize) {
    let runtime = Builder::new_current_thread().build().unwrap();
    for _ in 0..OPERATIONS_PER_THREAD {
        let count = fastrand::usize(0..=TOTAL_PERMITS);
        let permit = match fastrand::u8(0..4) {
            0 => semaphore.try_acquire_many(count).ok(),
            1 => Some(semaphore.acquire_many_blocking(count)),
            2 => Some(runtime.block_on(semaphore.acquire_many(count))),
            _ => {
                // Start waiting, give other threads time to release permits, and then cancel.
                let mut cancelled = spawn(semaphore.acquire_many(count));
                let _ = cancelled.poll();
                thread::yield_now();
                None
            }
        };

        if permit.is_some() {
            let others = in_use.fetch_add(count, SeqCst);
            assert!(others + count <= TOTAL_PERMITS);
            thread::yield_now();
            in_use.fetch_sub(count, SeqCst);
        }
    }
}
