//! Tests that `SingleFlight` keeps its guarantees however its callers are interleaved.
//!
//! `holds(n, scenario)` runs a scenario under every thread schedule with up to `n` preemptions, and
//! fails if any of them panics or deadlocks. It returns the number of schedules, which each test
//! checks to be sure that it explored something.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::task::{Context, Waker};
use std::thread::{self, JoinHandle};

use interleave::{assert_explored, block_on, holds};

use crate::single_flight::SingleFlight;

/// A group, and the data that its executions work on.
#[derive(Default)]
struct Shared {
    group: SingleFlight<&'static str, u32>,
    executing: AtomicBool,
    data: AtomicU32,
}

impl Shared {
    /// Runs `work` through the group, and checks that no other execution overlaps it.
    fn run(&self, work: impl FnOnce() -> u32) -> u32 {
        block_on(self.group.run("key", async || {
            let overlaps = self.executing.swap(true, SeqCst);
            assert!(!overlaps);
            let value = work();
            self.executing.store(false, SeqCst);
            value
        }))
    }

    fn read(&self) -> u32 {
        self.run(|| self.data.load(SeqCst))
    }

    /// Returns a number that is greater for every new execution.
    fn count_execution(&self) -> u32 {
        self.run(|| self.data.fetch_add(1, SeqCst))
    }
}

/// Calls `run` on a new thread.
fn spawn(shared: &Arc<Shared>, run: fn(&Shared) -> u32) -> JoinHandle<u32> {
    let shared = Arc::clone(shared);
    thread::spawn(move || run(&shared))
}

#[test]
fn executions_never_overlap_and_no_caller_gets_a_result_twice() {
    let schedules = holds(2, || {
        let shared = Arc::default();
        let other = spawn(&shared, Shared::count_execution);

        let first = shared.count_execution();
        let second = shared.count_execution();
        assert!(second > first);
        other.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_call_after_forget_sees_the_write_before_it() {
    let schedules = holds(2, || {
        let shared = Arc::default();
        let reader = spawn(&shared, Shared::read);

        shared.data.store(1, SeqCst);
        shared.group.forget("key");
        assert_eq!(shared.read(), 1);
        reader.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_cancelled_caller_never_strands_another() {
    let schedules = holds(2, || {
        let shared = Arc::default();
        let reader = spawn(&shared, Shared::read);

        // Start a call whose work never ends, and cancel it at the end of this block.
        {
            let cancelled = pin!(shared.group.run("key", pending));
            let _ = cancelled.poll(&mut Context::from_waker(Waker::noop()));
        }

        assert_eq!(reader.join().unwrap(), 0);
    });
    assert_explored(schedules, 11..);
}
