//! Well-known wrong ways to replicate. Each test passes by showing the damage.
//!
//! `fails` searches the thread schedules for one in which its scenario panics. The test compares
//! that schedule's `note!` lines, and its full trace, with the expected ones.

use std::sync::mpsc::{SyncSender, sync_channel};

use interleave::sync::{Arc, Mutex};
use interleave::{fails, note, thread};

/// The primary sends each write to the replica from a new thread, and the second one overtakes the
/// first. Unless the price is written again, the replica keeps the wrong value forever.
///
/// Number the writes in a log, and apply them in that order.
#[test]
fn one_thread_per_write_makes_replicas_diverge() {
    let schedule = fails(|| {
        let replica = Arc::new(Mutex::new(0));
        let mut senders = Vec::new();
        for price in [7, 8] {
            let replica = Arc::clone(&replica);
            senders.push(thread::spawn(move || {
                note!("delivers price = {price}");
                *replica.lock().unwrap() = price;
            }));
        }

        for sender in senders {
            sender.join().unwrap();
        }
        assert!(*replica.lock().unwrap() == 8, "the primary has 8");
    });
    assert_eq!(
        schedule.notes(),
        "        T2 delivers price = 8
    T1 delivers price = 7
main <- the primary has 8"
    );
    schedule.matches("tests/contract/one_thread_per_write_makes_replicas_diverge.txt");
}

/// The primary forwards each write to the replicas that exist at that moment. A replica that joins
/// later never receives the earlier writes.
///
/// Keep a log, and send each replica everything that it has not acknowledged.
#[test]
fn a_replica_that_joins_late_misses_earlier_writes() {
    fn write(replicas: &[SyncSender<&'static str>], command: &'static str) {
        for replica in replicas {
            replica.send(command).unwrap();
        }
    }

    let mut replicas = Vec::new();
    write(&replicas, "first");

    let (late_replica, inbox) = sync_channel(10);
    replicas.push(late_replica);
    write(&replicas, "second");

    let received: Vec<_> = inbox.try_iter().collect();
    assert_eq!(received, ["second"]);
}
