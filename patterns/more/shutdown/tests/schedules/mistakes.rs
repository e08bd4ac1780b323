//! A common mistake in implementing a stop signal. The test passes by showing the lost wakeup.
//!
//! `fails` searches the thread schedules for one in which the scenario panics or deadlocks, and
//! `matches` compares its trace with the stored one that the book shows. `note!` adds a line to
//! that trace. `main.rs` replaces the threads, locks and channels used here with the checker's.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use interleave::{block_on, fails, note};
use tokio::sync::Notify;
use tokio::task;

#[derive(Default)]
struct Signal {
    is_stopping: AtomicBool,
    changed: Notify,
}

/// A task checks whether it is time to stop, and waits for a notification if it is not.
///
/// The notification is sent between those two steps, so the task waits forever. Call `notified`
/// first, then check the flag, then await.
#[test]
fn checking_before_waiting_misses_the_signal() {
    async fn stopped(signal: Arc<Signal>) {
        if !signal.is_stopping.load(SeqCst) {
            note!("sees that the flag is not set");
            signal.changed.notified().await;
        }
    }

    let schedule = fails(|| {
        let signal = Arc::new(Signal::default());
        let waiter = task::spawn(stopped(Arc::clone(&signal)));

        signal.is_stopping.store(true, SeqCst);
        signal.changed.notify_waiters();
        note!("notifies all waiters, but there are none yet");
        block_on(waiter).unwrap();
    });
    schedule.matches("tests/schedules/checking_before_waiting_misses_the_signal.txt");
}
