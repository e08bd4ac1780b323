//! A well-known wrong coordinator, and the schedule under which it hangs.
//!
//! `main.rs` replaces `std` with the `interleave` checker. `fails` searches the thread schedules for
//! one that deadlocks, and the test compares its `note!` lines and its trace with the expected ones.

use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};
use std::thread;

use interleave::{fails, note};

/// The coordinator holds its lock while it waits for a vote that never comes. A transaction between
/// other participants needs the same lock, so it cannot even begin.
///
/// Release the lock before waiting, and give every wait for a vote a timeout.
#[test]
fn a_slow_participant_blocks_every_transaction() {
    let schedule = fails(|| {
        let coordinator = Arc::new(Mutex::new(()));
        let (_slow_participant, votes) = sync_channel::<()>(1);

        let shared = Arc::clone(&coordinator);
        thread::spawn(move || {
            let _guard = shared.lock().unwrap();
            note!("waits for the slow participant's vote");
            votes.recv()
        });
        thread::yield_now();

        let _guard = coordinator.lock().unwrap();
        note!("begins an unrelated transaction");
    });
    assert!(schedule.notes().starts_with("T1 waits for the slow participant's vote\n<- deadlock"));
    schedule.matches("tests/schedules/a_slow_participant_blocks_every_transaction.txt");
}
