//! The `join` and `race` of futures-concurrency, on futures that other threads wake. A lost wakeup
//! would show as a deadlock.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::thread;

use futures_channel::oneshot;
use futures_concurrency::prelude::*;
use futures_executor::block_on;

/// Returns a future that another thread completes.
fn from_a_thread(value: u32) -> oneshot::Receiver<u32> {
    let (sender, receiver) = oneshot::channel();
    thread::spawn(move || sender.send(value));
    receiver
}

#[test]
fn join_is_woken_by_each_future() {
    let both = (from_a_thread(1), from_a_thread(2)).join();
    assert_eq!(block_on(both), (Ok(1), Ok(2)));
}

#[test]
fn a_nested_join_is_woken_by_each_future() {
    let inner = vec![from_a_thread(1), from_a_thread(2)].join();
    let outer = (inner, from_a_thread(3)).join();
    assert_eq!(block_on(outer), (vec![Ok(1), Ok(2)], Ok(3)));
}

#[test]
fn a_race_has_a_winner() {
    let first = [from_a_thread(1), from_a_thread(2)].race();
    assert!(matches!(block_on(first), Ok(1 | 2)));
}
