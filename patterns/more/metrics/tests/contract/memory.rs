//! Checks that the memory of the sharded variant, `metrics::fast`, does not grow with the number of
//! threads.
//!
//! `measure` counts the bytes of one thread, so each thread adds its own growth to a total.

use std::sync::Barrier;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::thread;

use allocation_counter::measure;

#[test]
fn a_fast_series_stays_small_however_many_threads_update_it() {
    const THREADS: usize = 64;

    let total = AtomicI64::new(0);
    let metrics = metrics::fast::Metrics::default();

    let mut series = None;
    let registration = measure(|| {
        let counter = metrics.counter("requests_total", &[]);
        let histogram = metrics.histogram("request_seconds", &[], &metrics::SECONDS);
        series = Some((counter, histogram));
    });
    total.fetch_add(registration.bytes_current, Relaxed);
    let (counter, histogram) = series.unwrap();

    // The barrier keeps all threads alive, so that none can reuse the storage of another.
    let all_done = Barrier::new(THREADS);
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                let updates = measure(|| {
                    counter.add(1);
                    histogram.observe(1.0);
                });
                total.fetch_add(updates.bytes_current, Relaxed);
                all_done.wait();
            });
        }
    });

    // This includes the first nodes of the registry's maps.
    let total = total.into_inner();
    assert!(total < 8_000, "one counter and one histogram took {total} bytes");
}
