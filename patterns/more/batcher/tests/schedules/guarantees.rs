//! Checks the batcher's guarantees with the `interleave` model checker.
//!
//! `holds(PREEMPTIONS, scenario)` runs a scenario under every schedule with up to that many
//! preemptions, and fails on a panic or a deadlock. It returns the number of schedules. Each test
//! checks that it explored something, and that it has not become too slow.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`. It
//! also replaces `std` and `tokio` with the checker's versions.

use std::pin::pin;
use std::task::{Context, Waker};
use std::thread;
use std::time::Duration;

use interleave::{assert_explored, block_on, holds};

use super::variant::{Batcher, Batches, Limits, SendError, batcher};

const PREEMPTIONS: usize = 2;
const MAX_SCHEDULES: usize = 50_000;

/// Creates a batcher whose batches hold one item, so that producers have to wait.
fn one_item_per_batch() -> (Batcher<u32>, Batches<u32>) {
    batcher(Limits { items: 1, bytes: 100, age: Duration::MAX }, |_| 1)
}

/// Receives batches until the producers are gone, and returns all their items.
fn consume(mut batches: Batches<u32>) -> Vec<u32> {
    let mut items = Vec::new();
    while let Some(batch) = block_on(batches.next()) {
        items.extend(batch);
    }
    items
}

#[test]
fn every_item_is_delivered_once() {
    let schedules = holds(PREEMPTIONS, || {
        let (batcher, batches) = one_item_per_batch();
        let clone = batcher.clone();
        thread::spawn(move || block_on(batcher.add(1)).unwrap());
        thread::spawn(move || block_on(clone.add(2)).unwrap());

        let mut items = consume(batches);
        items.sort_unstable();
        assert_eq!(items, [1, 2]);
    });
    assert_explored(schedules, 100..MAX_SCHEDULES);
}

/// The batch never fills and the producer stays alive, so only its age can make it due.
#[test]
fn the_first_item_starts_the_timer() {
    let schedules = holds(PREEMPTIONS, || {
        let limits = Limits { items: 2, bytes: 100, age: Duration::from_secs(1) };
        let (batcher, mut batches) = batcher(limits, |_| 1);
        let consumer = thread::spawn(move || block_on(batches.next()));

        batcher.try_add(1).unwrap();
        assert_eq!(consumer.join().unwrap(), Some(vec![1]));
    });
    assert_explored(schedules, 5..MAX_SCHEDULES);
}

#[test]
fn a_producer_does_not_wait_for_a_dropped_consumer() {
    let schedules = holds(PREEMPTIONS, || {
        let (batcher, batches) = one_item_per_batch();
        batcher.try_add(1).unwrap();
        let consumer = thread::spawn(move || drop(batches));

        assert_eq!(block_on(batcher.add(2)), Err(SendError(2)));
        consumer.join().unwrap();
    });
    assert_explored(schedules, 2..MAX_SCHEDULES);
}

#[test]
fn a_cancelled_add_does_not_swallow_the_wakeup_of_another() {
    let schedules = holds(PREEMPTIONS, || {
        let (batcher, batches) = one_item_per_batch();
        batcher.try_add(1).unwrap();
        let clone = batcher.clone();
        thread::spawn(move || {
            // The future is polled once and then dropped.
            let cancelled = pin!(clone.add(2));
            let _ = cancelled.poll(&mut Context::from_waker(Waker::noop()));
        });
        thread::spawn(move || block_on(batcher.add(3)).unwrap());

        let items = consume(batches);
        assert!(items.contains(&3));
    });
    assert_explored(schedules, 100..MAX_SCHEDULES);
}

#[test]
fn the_last_free_slot_goes_to_exactly_one_producer() {
    let schedules = holds(PREEMPTIONS, || {
        let (batcher, _batches) = one_item_per_batch();
        let clone = batcher.clone();
        let other = thread::spawn(move || clone.try_add(1).is_ok());

        let is_added = batcher.try_add(2).is_ok();
        assert_ne!(other.join().unwrap(), is_added);
        assert_eq!(batcher.queued(), 1);
    });
    assert_explored(schedules, 5..MAX_SCHEDULES);
}
