//! Tests that `Shutdown` loses no signal and no task, however its tasks are interleaved.
//!
//! `holds(n, scenario)` runs a scenario under every thread schedule with up to `n` preemptions, and
//! fails if any of them panics or deadlocks. It returns the number of schedules, which each test
//! checks to be sure that it explored something.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use interleave::{assert_explored, block_on, holds};
use tokio::task;

use crate::lock::Shutdown;

#[test]
fn every_waiter_sees_the_signal() {
    // It takes a third preemption to call `stop` between a waiter's check and its wait.
    let schedules = holds(3, || {
        let shutdown = Shutdown::new();
        let first = task::spawn(shutdown.stopped());
        let second = task::spawn(shutdown.stopped());

        shutdown.stop();
        block_on(first).unwrap();
        block_on(second).unwrap();
    });
    assert_explored(schedules, 50..50_000);
}

#[test]
fn finish_waits_for_every_task() {
    let schedules = holds(2, || {
        let shutdown = Shutdown::new();
        let ended = Arc::new(AtomicUsize::new(0));
        for _ in 0..2 {
            let clone = shutdown.clone();
            let ended = Arc::clone(&ended);
            shutdown.spawn("task", async move {
                clone.run(task::yield_now()).await;
                ended.fetch_add(1, SeqCst);
            });
        }

        block_on(shutdown.finish(Duration::MAX));
        assert_eq!(ended.load(SeqCst), 2);
    });
    assert_explored(schedules, 50..50_000);
}

#[test]
fn finish_waits_for_a_task_that_another_task_spawned() {
    let schedules = holds(2, || {
        let shutdown = Shutdown::new();
        let ended = Arc::new(AtomicUsize::new(0));
        let clone = shutdown.clone();
        let child_ended = Arc::clone(&ended);
        shutdown.spawn("parent", async move {
            clone.spawn("child", async move { child_ended.fetch_add(1, SeqCst) });
        });

        block_on(shutdown.finish(Duration::MAX));
        assert_eq!(ended.load(SeqCst), 1);
    });
    assert_explored(schedules, 10..50_000);
}

#[test]
fn each_of_two_concurrent_stops_has_taken_effect_when_it_returns() {
    let schedules = holds(2, || {
        let shutdown = Shutdown::new();
        let stop = move || {
            shutdown.stop();
            assert!(shutdown.is_stopping());
        };

        let other = std::thread::spawn(stop.clone());
        stop();
        other.join().unwrap();
    });
    assert_explored(schedules, 2..50_000);
}
