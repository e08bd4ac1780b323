//! Common mistakes in using and implementing a semaphore. Each test passes by showing the bug.
//!
//! `fails` searches the thread schedules for one in which the scenario panics or deadlocks, and
//! `matches` compares its trace with the stored one that the book shows. `note!` adds a line to
//! that trace. `main.rs` replaces the threads, locks and channels used here with the checker's.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::thread;

use interleave::{fails, note};
use tokio::sync::oneshot;

// Both variants deadlock in the same way. This one gives the shorter trace.
use crate::lock::variant::Semaphore;

/// Two callers each need both permits of a semaphore, and acquire them one at a time.
///
/// Each gets one permit and waits for the other's, so they deadlock. Ask for all the permits in one
/// call to `acquire_many`.
#[test]
fn acquiring_one_by_one_deadlocks() {
    fn take_two(semaphore: &Semaphore) {
        let _first = semaphore.acquire_blocking();
        note!("has one permit and wants another");
        let _second = semaphore.acquire_blocking();
    }

    let schedule = fails(|| {
        let semaphore = Semaphore::new(2);
        let shared = semaphore.clone();
        let other = thread::spawn(move || take_two(&shared));
        take_two(&semaphore);
        other.join().unwrap();
    });
    schedule.matches("tests/schedules/acquiring_one_by_one_deadlocks.txt");
}

/// A semaphore with two bugs: it wakes one waiter per released permit, and lets newcomers overtake.
struct NaiveSemaphore {
    available: usize,
    waiters: VecDeque<oneshot::Sender<()>>,
}

fn naive_semaphore(available: usize) -> Arc<Mutex<NaiveSemaphore>> {
    Arc::new(Mutex::new(NaiveSemaphore { available, waiters: VecDeque::new() }))
}

fn acquire(semaphore: &Mutex<NaiveSemaphore>, count: usize) {
    let mut state = semaphore.lock().unwrap();
    // The bug: this ignores the callers that are already waiting.
    if state.available >= count {
        state.available -= count;
        return;
    }

    let (wake, woken) = oneshot::channel();
    state.waiters.push_back(wake);
    drop(state);
    let _ = woken.blocking_recv();
}

fn release(semaphore: &Mutex<NaiveSemaphore>, count: usize) {
    let mut state = semaphore.lock().unwrap();
    state.available += count;
    while state.available > 0 {
        let Some(waiter) = state.waiters.pop_front() else { break };
        // The bug: the waiter may have asked for more than one permit.
        state.available -= 1;
        let _ = waiter.send(());
    }
}

/// A waiter that asked for two permits is woken and charged for only one.
///
/// It later releases two, so the semaphore has gained a permit. Record how many permits each waiter
/// wants, and wake it only when it can have all of them.
#[test]
fn waking_one_waiter_per_permit_raises_the_limit() {
    let schedule = fails(|| {
        let semaphore = naive_semaphore(2);
        let mut callers = Vec::new();
        for count in [1, 2] {
            let semaphore = Arc::clone(&semaphore);
            callers.push(thread::spawn(move || {
                acquire(&semaphore, count);
                note!("runs with {count}");
                release(&semaphore, count);
            }));
        }

        for caller in callers {
            caller.join().unwrap();
        }

        let available = semaphore.lock().unwrap().available;
        assert!(available == 2, "{available} of 2 permits are available");
    });
    schedule.matches("tests/schedules/waking_one_waiter_per_permit_raises_the_limit.txt");
}

/// One permit is available. A caller waits for two, and a newcomer takes the one.
///
/// The first caller starves for as long as newcomers keep arriving. A caller that finds a queue must
/// join it, even if there are enough permits for its own request.
#[test]
fn a_newcomer_overtakes_a_waiter() {
    let schedule = fails(|| {
        let semaphore = naive_semaphore(1);
        let shared = Arc::clone(&semaphore);
        let _waiter = thread::spawn(move || acquire(&shared, 2));
        while semaphore.lock().unwrap().waiters.is_empty() {
            thread::yield_now();
        }

        // An earlier caller is about to return two permits, so there will be enough for both.
        let shared = Arc::clone(&semaphore);
        let _holder = thread::spawn(move || release(&shared, 2));

        acquire(&semaphore, 1);
        let waiting = semaphore.lock().unwrap().waiters.len();
        assert!(waiting == 0, "overtook {waiting} waiter");
    });
    schedule.matches("tests/schedules/a_newcomer_overtakes_a_waiter.txt");
}
