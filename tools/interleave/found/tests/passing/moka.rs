//! Concurrent calls for one key of moka's cache.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread;

use moka::sync::Cache;

#[test]
fn concurrent_get_with_calls_compute_once() {
    let cache = Cache::builder().build();
    let computations = AtomicU32::new(0);
    let get = || cache.get_with(1, || computations.fetch_add(1, SeqCst));

    thread::scope(|scope| {
        let other = scope.spawn(get);
        let our_value = get();
        let their_value = other.join().unwrap();
        assert_eq!(our_value, their_value);
    });

    assert_eq!(computations.load(SeqCst), 1);
}

#[test]
fn no_upsert_is_lost() {
    let cache = Cache::<u32, u32>::builder().build();
    let increment =
        || cache.entry(1).and_upsert_with(|entry| entry.map_or(1, |old| old.into_value() + 1));

    thread::scope(|scope| {
        scope.spawn(increment);
        increment();
    });

    assert_eq!(cache.get(&1), Some(2));
}
