//! Checks the memory orderings of the byte queue's `fast.rs` with loom.
//!
//! Unlike the `interleave` checker, loom lets a load return a stale value wherever the orderings
//! allow that. It reports a lost wakeup as a deadlock. The `extern crate` line replaces `std` with
//! loom's version, and `fast.rs` is compiled from its source so that the replacement applies to it.
//!
//! `byte_queue(1)` has space for two one-byte frames, so a third write blocks. A frame's space is
//! freed by the `read` after the one that returned it. Loom cannot observe those bytes, so a loom
//! `Cell` represents the first frame's. The cell panics if two accesses lack a happens-before
//! relationship.

extern crate loom_tests as std;

#[expect(unreachable_pub, reason = "the variant's public items are private here")]
#[path = "../../../patterns/byte-queue/src/fast.rs"]
mod fast;

// This is the real atomic, because the number of runs is not part of the model.
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use fast::{Disconnected, Writer, byte_queue};
use loom::cell::Cell;
use loom::sync::Arc;
use loom::thread;

/// Runs `scenario` under every schedule with up to two preemptions.
fn explore(scenario: fn()) {
    let runs: &AtomicUsize = Box::leak(Box::default());

    std::thread::ignore_yields();
    let mut model = loom::model::Builder::new();
    model.preemption_bound = Some(2);
    model.check(move || {
        runs.fetch_add(1, Relaxed);
        scenario();
    });

    let runs = runs.load(Relaxed);
    assert!(runs > 10, "only {runs} schedules were explored");
}

fn write(writer: &mut Writer, byte: u8) -> Result<(), Disconnected> {
    let mut grant = writer.grant(1)?;
    grant.as_mut()[0] = byte;
    grant.commit(1)
}

#[test]
fn a_commit_wakes_the_reader_and_hands_the_bytes_over() {
    explore(|| {
        let (mut writer, mut reader) = byte_queue(1);
        let slot = Arc::new(Cell::new(0));

        let readers_slot = Arc::clone(&slot);
        let reading = thread::spawn(move || {
            assert_eq!(reader.read().unwrap(), [1]);
            assert_eq!(readers_slot.get(), 1);
        });

        slot.set(1);
        write(&mut writer, 1).unwrap();
        reading.join().unwrap();
    });
}

#[test]
fn freeing_a_frame_wakes_the_writer_and_hands_the_bytes_back() {
    explore(|| {
        let (mut writer, mut reader) = byte_queue(1);
        let slot = Arc::new(Cell::new(1));
        write(&mut writer, 1).unwrap();
        write(&mut writer, 2).unwrap();
        reader.read();

        let writers_slot = Arc::clone(&slot);
        let writing = thread::spawn(move || {
            let _grant = writer.grant(1).unwrap();
            writers_slot.set(3);
        });

        // The reader uses the first frame, and then frees it by reading the second.
        assert_eq!(slot.get(), 1);
        reader.read();
        writing.join().unwrap();
    });
}

#[test]
fn dropping_the_writer_wakes_the_reader_and_loses_no_frame() {
    explore(|| {
        let (mut writer, mut reader) = byte_queue(1);
        let reading = thread::spawn(move || {
            assert_eq!(reader.read().unwrap(), [1]);
            assert_eq!(reader.read(), None);
        });

        write(&mut writer, 1).unwrap();
        drop(writer);
        reading.join().unwrap();
    });
}

#[test]
fn dropping_the_reader_wakes_the_writer() {
    explore(|| {
        let (mut writer, reader) = byte_queue(1);
        write(&mut writer, 1).unwrap();
        write(&mut writer, 2).unwrap();
        let writing = thread::spawn(move || write(&mut writer, 3));

        drop(reader);
        assert_eq!(writing.join().unwrap(), Err(Disconnected));
    });
}
