//! Measures memory use with an allocator that counts the bytes that each thread allocates.
#![expect(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: Every call is passed on to the system allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get().wrapping_add(layout.size()));
        // SAFETY: The caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: The caller upholds the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[test]
fn a_fast_series_stays_small_however_many_threads_update_it() {
    const THREADS: usize = 64;

    let total = AtomicUsize::new(0);
    let metrics = metrics::fast::Metrics::default();

    let before = ALLOCATED.get();
    let counter = metrics.counter("requests_total", &[]);
    let histogram = metrics.histogram("request_seconds", &[], &metrics::SECONDS);
    total.fetch_add(ALLOCATED.get() - before, Relaxed);

    // The barrier keeps all threads alive, so that none can reuse the storage of another.
    let all_done = Barrier::new(THREADS);
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                let before = ALLOCATED.get();
                counter.add(1);
                histogram.observe(1.0);
                total.fetch_add(ALLOCATED.get() - before, Relaxed);
                all_done.wait();
            });
        }
    });

    // This includes the first nodes of the registry's maps.
    let total = total.into_inner();
    assert!(total < 8_000, "one counter and one histogram took {total} bytes");
}
