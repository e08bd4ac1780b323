//! A common race condition in single-flight implementations. The test passes by showing the bug.
//!
//! `fails` searches the thread schedules for one in which the scenario panics or deadlocks, and
//! `matches` compares its trace with the stored one that the book shows. `note!` adds a line to
//! that trace. `main.rs` replaces the threads, locks and channels used here with the checker's.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::thread;

use interleave::{fails, note};

/// Returns whether the caller is the leader, which does the work.
fn join(in_progress: &Mutex<BTreeSet<&str>>, key: &'static str) -> bool {
    if in_progress.lock().unwrap().contains(key) {
        return false;
    }
    note!("finds no execution in progress");
    // The bug: the set was unlocked after the check.
    in_progress.lock().unwrap().insert(key);
    true
}

/// Two callers each check whether the key is in progress, and then mark it as in progress.
///
/// Both can check before either inserts, so both do the work. Check and insert under one lock.
#[test]
fn checking_and_inserting_in_two_steps_runs_the_work_twice() {
    let schedule = fails(|| {
        let in_progress = Arc::new(Mutex::new(BTreeSet::new()));
        let shared = Arc::clone(&in_progress);
        let other = thread::spawn(move || join(&shared, "user/7"));
        let is_leader = join(&in_progress, "user/7");
        let other_is_leader = other.join().unwrap();
        assert!(!(is_leader && other_is_leader), "both callers do the work");
    });
    schedule.matches("tests/schedules/checking_and_inserting_in_two_steps_runs_the_work_twice.txt");
}
