//! Concurrent updates and removals of one entry of a `DashMap`.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::thread;

use dashmap::DashMap;

#[test]
fn updates_of_one_entry_are_not_lost() {
    let map = DashMap::with_shard_amount(2);
    let increment = || *map.entry("key").or_insert(0) += 1;

    thread::scope(|scope| {
        scope.spawn(increment);
        scope.spawn(increment);
        increment();
    });

    assert_eq!(*map.get("key").unwrap(), 3);
}

#[test]
fn exactly_one_of_two_removes_succeeds() {
    let map = DashMap::with_shard_amount(2);
    map.insert("key", 1);
    let remove = || map.remove("key").is_some();

    thread::scope(|scope| {
        let other = scope.spawn(remove);
        let removed_here = remove();
        let removed_there = other.join().unwrap();
        assert_ne!(removed_here, removed_there);
    });
}
