//! The cells of the table "Speed is not the only difference" in which std's `Mutex` blocks a thread
//! forever. The other cells are in `contract/shared_state.rs`.
//!
//! `fails` searches the thread schedules for one that deadlocks. `matches` compares its trace with
//! the stored one that the book shows, and `note!` adds a line to that trace.

use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use futures_util::future::join;
use interleave::{block_on, fails, note};

/// A slow caller holds the lock, and a task on another thread waits for it.
///
/// Waiting blocks that whole thread, including a second task that does not need the lock. To show
/// that, the slow caller keeps the lock until the second task has run, which never happens.
#[test]
fn a_slow_caller_of_a_mutex_blocks_whole_threads() {
    let schedule = fails(|| {
        let total = Arc::new(Mutex::new(0));
        let (has_run, wait_for_task) = mpsc::sync_channel(1);

        let shared = Arc::clone(&total);
        let slow_caller = thread::spawn(move || {
            let _total = shared.lock().unwrap();
            note!("has the lock, and is slow");
            wait_for_task.recv().unwrap();
        });

        let waiting_task = async { *total.lock().unwrap() += 1 };
        let unrelated_task = async { has_run.send(()).unwrap() };
        block_on(join(waiting_task, unrelated_task));
        slow_caller.join().unwrap();
    });
    schedule.matches("tests/schedules/a_slow_caller_of_a_mutex_blocks_whole_threads.txt");
}

#[derive(Default)]
struct Account {
    balance: Mutex<u32>,
}

impl Account {
    fn balance(&self) -> u32 {
        *self.balance.lock().unwrap()
    }

    /// Calls `other` while this account is locked.
    fn match_balance_of(&self, other: &Self) {
        let mut balance = self.balance.lock().unwrap();
        *balance = other.balance();
    }
}

/// A method that holds the lock calls another method of the same object.
///
/// The thread waits for a lock that it holds itself. That is what happens on Linux; std's
/// documentation also allows a panic.
#[test]
fn reentering_a_mutex_deadlocks() {
    let schedule = fails(|| {
        let account = Account::default();
        account.match_balance_of(&account);
    });
    schedule.matches("tests/schedules/reentering_a_mutex_deadlocks.txt");
}

/// Two objects call each other at the same time, and each holds its own lock meanwhile.
///
/// Each thread waits for the lock that the other one holds. Most schedules do not deadlock, so an
/// ordinary test passes.
#[test]
fn two_mutexes_that_call_each_other_can_deadlock() {
    let schedule = fails(|| {
        let alice = Account::default();
        let bob = Account::default();
        thread::scope(|scope| {
            scope.spawn(|| alice.match_balance_of(&bob));
            bob.match_balance_of(&alice);
        });
    });
    schedule.matches("tests/schedules/two_mutexes_that_call_each_other_can_deadlock.txt");
}
