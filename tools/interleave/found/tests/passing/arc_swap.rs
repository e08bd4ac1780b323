//! Concurrent updates and loads of an `ArcSwap`.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::sync::Arc;
use std::thread;

use arc_swap::ArcSwap;

/// `rcu` (read, copy, update) retries if another thread has replaced the value in the meantime.
#[test]
fn rcu_loses_no_update() {
    let counter = ArcSwap::from_pointee(0);
    let increment = || counter.rcu(|count| **count + 1);

    thread::scope(|scope| {
        scope.spawn(increment);
        increment();
    });

    assert_eq!(**counter.load(), 2);
}

#[test]
fn a_swap_during_a_load_leaves_the_reference_counts_correct() {
    let value = ArcSwap::from_pointee(1);
    let old = thread::scope(|scope| {
        scope.spawn(|| assert!(matches!(**value.load(), 1 | 2)));
        value.swap(Arc::new(2))
    });

    assert_eq!(Arc::strong_count(&old), 1);
    // One reference is in `value`, and `load_full` returns the other.
    assert_eq!(Arc::strong_count(&value.load_full()), 2);
}
