//! Checks the memory orderings of `fast.rs` with loom.
//!
//! Loom cannot observe the bytes of the ring. So each slot has a loom `Cell` as a proxy, which
//! the writer and the reader access exactly while they own the slot. The cell panics if two such
//! accesses lack a happens-before relationship.

extern crate byte_queue_long_tests as std;

#[expect(unreachable_pub, reason = "the variant's public items are private here")]
#[path = "../../src/fast.rs"]
mod fast;

// This is the real atomic, because the number of runs is not part of the model.
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use fast::byte_queue;
use loom::cell::Cell;
use loom::sync::Arc;
use loom::thread;

#[test]
fn a_slot_has_one_owner_at_a_time() {
    let runs: &AtomicUsize = Box::leak(Box::default());

    let mut model = loom::model::Builder::new();
    model.preemption_bound = Some(2);
    model.max_branches = 100_000;
    model.check(move || {
        runs.fetch_add(1, Relaxed);
        send_three_frames_through_two_slots();
    });

    let runs = runs.load(Relaxed);
    assert!(runs > 100, "only {runs} schedules were explored");
}

fn send_three_frames_through_two_slots() {
    let (mut writer, mut reader) = byte_queue(1);
    let slots = Arc::new([Cell::new(0), Cell::new(0)]);

    let writers_slots = Arc::clone(&slots);
    let writing = thread::spawn(move || {
        for number in 1..=3_u8 {
            let mut grant = writer.grant(1).unwrap();
            grant.as_mut()[0] = number;
            writers_slots[usize::from(number % 2)].set(number);
            grant.commit(1).unwrap();
        }
    });

    for number in 1..=3_u8 {
        assert_eq!(reader.read().unwrap(), [number]);
        assert_eq!(slots[usize::from(number % 2)].get(), number);
    }
    assert_eq!(reader.read(), None);
    writing.join().unwrap();
}
