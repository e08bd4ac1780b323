//! Concurrent use of the `WaitGroup`, `Parker`, `ShardedLock` and `scope` of crossbeam-utils.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use crossbeam_utils::sync::{Parker, ShardedLock, WaitGroup};

#[test]
fn a_wait_group_waits_for_all_clones() {
    let group = WaitGroup::new();
    let finished = &AtomicU32::new(0);

    thread::scope(|scope| {
        for _ in 0..2 {
            let member = group.clone();
            scope.spawn(move || {
                finished.fetch_add(1, SeqCst);
                drop(member);
            });
        }
        group.wait();
        assert_eq!(finished.load(SeqCst), 2);
    });
}

/// A lost `unpark` would leave the main thread parked forever.
#[test]
fn no_unpark_is_lost() {
    let parker = Parker::new();
    let unparker = parker.unparker();
    let events = AtomicU32::new(0);

    thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..2 {
                events.fetch_add(1, SeqCst);
                unparker.unpark();
            }
        });
        parker.park_timeout(Duration::from_secs(1));
        while events.load(SeqCst) < 2 {
            parker.park();
        }
    });
}

#[test]
fn a_sharded_lock_hides_a_write_in_progress() {
    let lock = ShardedLock::new(AtomicU32::new(0));

    thread::scope(|scope| {
        scope.spawn(|| {
            let value = lock.write().unwrap();
            value.store(1, SeqCst);
            value.store(2, SeqCst);
        });
        assert_ne!(lock.read().unwrap().load(SeqCst), 1);
    });
}

#[test]
fn a_scope_waits_for_nested_threads() {
    let finished = AtomicU32::new(0);
    crossbeam_utils::thread::scope(|scope| {
        scope.spawn(|scope| {
            scope.spawn(|_| finished.fetch_add(1, SeqCst));
            finished.fetch_add(1, SeqCst);
        });
    })
    .unwrap();
    assert_eq!(finished.load(SeqCst), 2);
}
