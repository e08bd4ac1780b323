//! Random operations on real threads. `STRESS_SECONDS=180` makes the run longer.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use tokio::runtime::Builder;
use tokio_test::task::spawn;

use super::variant::Semaphore;

const TOTAL: usize = 4;

#[test]
fn random_operations_never_exceed_the_limit_or_lose_a_permit() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the other threads have stopped.
    while Instant::now() < end {
        let semaphore = Semaphore::new(TOTAL);
        let in_use = Arc::new(AtomicUsize::new(0));
        let (done, finished) = crossbeam_channel::bounded(4);
        for _ in 0..4 {
            let semaphore = semaphore.clone();
            let in_use = Arc::clone(&in_use);
            let done = done.clone();
            thread::spawn(move || {
                run_operations(&semaphore, &in_use);
                done.send(()).unwrap();
            });
        }

        drop(done);
        for _ in 0..4 {
            finished.recv_timeout(Duration::from_mins(1)).expect("a thread panicked or hangs");
        }
        assert_eq!(semaphore.available_permits(), TOTAL);
    }
}

fn run_operations(semaphore: &Semaphore, in_use: &AtomicUsize) {
    let runtime = Builder::new_current_thread().build().unwrap();
    for _ in 0..50 {
        let count = fastrand::usize(0..=TOTAL);
        let permit = match fastrand::u8(0..4) {
            0 => semaphore.try_acquire_many(count),
            1 => Some(semaphore.acquire_many_blocking(count)),
            2 => Some(runtime.block_on(semaphore.acquire_many(count))),
            _ => {
                let mut cancelled = spawn(semaphore.acquire_many(count));
                let _ = cancelled.poll();
                thread::yield_now();
                None
            }
        };

        if permit.is_some() {
            let others = in_use.fetch_add(count, SeqCst);
            assert!(others + count <= TOTAL);
            thread::yield_now();
            in_use.fetch_sub(count, SeqCst);
        }
    }
}
