//! A counter with a well-known race condition. `fails` finds a schedule that breaks it, and
//! `matches` compares the trace with the stored one that the book shows. `note!` adds a line to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;

use interleave::{fails, note};

/// Two threads increment a shared counter with a load followed by a store.
///
/// Both load the same value, so one of the two increments is lost. Use `fetch_add`, which does both
/// in one step.
#[test]
fn a_separate_load_and_store_lose_an_update() {
    let schedule = fails(|| {
        let hits = Arc::new(AtomicU64::new(0));

        let mut threads = Vec::new();
        for _ in 0..2 {
            let hits = Arc::clone(&hits);
            threads.push(thread::spawn(move || {
                let before = hits.load(SeqCst);
                note!("loads {before}");
                hits.store(before + 1, SeqCst);
            }));
        }

        for thread in threads {
            thread.join().unwrap();
        }
        let counted = hits.load(SeqCst);
        assert!(counted == 2, "{counted} of 2 hits were counted");
    });
    schedule.matches("tests/schedules/a_separate_load_and_store_lose_an_update.txt");
}
