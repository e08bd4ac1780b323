//! Checks that the memory of the sharded variant, `metrics::fast`, does not grow with the number of
//! threads.
//!
//! The test allocator counts bytes per thread, so each thread adds its own growth to a total.

use std::sync::Barrier;
use std::sync::atomic::{AtomicIsize, Ordering::Relaxed};
use std::thread;

use crate::allocator::bytes_in_use;

#[test]
fn a_fast_series_stays_small_however_many_threads_update_it() {
    const THREADS: usize = 64;

    let total = AtomicIsize::new(0);
    let metrics = metrics::fast::Metrics::default();

    let before = bytes_in_use();
    let counter = metrics.counter("requests_total", &[]);
    let histogram = metrics.histogram("request_seconds", &[], &metrics::SECONDS);
    total.fetch_add(bytes_in_use() - before, Relaxed);

    // The barrier keeps all threads alive, so that none can reuse the storage of another.
    let all_done = Barrier::new(THREADS);
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                let before = bytes_in_use();
                counter.add(1);
                histogram.observe(1.0);
                total.fetch_add(bytes_in_use() - before, Relaxed);
                all_done.wait();
            });
        }
    });

    // This includes the first nodes of the registry's maps.
    let total = total.into_inner();
    assert!(total < 8_000, "one counter and one histogram took {total} bytes");
}
