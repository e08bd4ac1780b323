//! A keyed queue with a well-known race condition. `fails` finds a schedule that breaks it, and
//! `matches` compares the trace with the stored one that the book shows. `note!` adds a line to it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::thread;

use interleave::{fails, note};

type Backlogs = Mutex<BTreeMap<&'static str, VecDeque<u32>>>;

/// Returns the job if it may start now, and otherwise adds it to the key's backlog.
fn push(backlogs: &Backlogs, key: &'static str, job: u32) -> Option<u32> {
    let mut backlogs = backlogs.lock().unwrap();
    if let Some(backlog) = backlogs.get_mut(key) {
        note!("adds job {job} to the backlog");
        backlog.push_back(job);
        return None;
    }
    backlogs.insert(key, VecDeque::new());
    Some(job)
}

/// Returns the key's next job, or removes the key if it has none.
fn finish(backlogs: &Backlogs, key: &str) -> Option<u32> {
    let next = backlogs.lock().unwrap().get_mut(key)?.pop_front();
    if next.is_none() {
        note!("finds the backlog empty");
        // The bug: the map was unlocked after the check.
        backlogs.lock().unwrap().remove(key);
    }
    next
}

/// A worker finishes the last job of a key, finds the backlog empty and then removes the key.
///
/// A job that arrives in between joins the backlog and is removed with it. Check and remove under
/// one lock.
#[test]
fn removing_an_idle_key_in_a_second_step_loses_a_job() {
    let schedule = fails(|| {
        let backlogs = Arc::new(Backlogs::default());
        push(&backlogs, "alice", 1);
        let shared = Arc::clone(&backlogs);
        let producer = thread::spawn(move || push(&shared, "alice", 2));

        let started_by_worker = finish(&backlogs, "alice");
        let started_by_producer = producer.join().unwrap();
        assert!(started_by_worker.or(started_by_producer).is_some(), "job 2 never starts");
    });
    schedule.matches("tests/schedules/removing_an_idle_key_in_a_second_step_loses_a_job.txt");
}
