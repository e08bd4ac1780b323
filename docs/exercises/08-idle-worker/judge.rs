//! Judges the exercise `idle-worker`: a slow job must not hold up the others, at most two jobs may
//! run at once, and `run_all` must wait for all of them.
//!
//! The runner compiles this file with the reader's `idle_worker.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use exercises::{Judge, Signal, Tally, calm};

use super::idle_worker::{Job, run_all};

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "worker";
    // With two, a solution that has a dispatcher thread would take too long to check.
    judge.preemptions = 1;
    judge.check(
        "There are three jobs. The one that starts first is slow, and ends only after the other \
         two have run.",
        || run_behind_slow_job(3),
    );

    judge.check("There are three jobs, and each takes a second.", || {
        let running = Tally::default();
        run_copies(3, move || {
            let now_running = running.increment();
            assert!(now_running <= 2, "three jobs run at once, but only two may");
            thread::sleep(Duration::from_secs(1));
            running.decrement();
        });
    });
    judge.check("There are ten jobs, and the first ends only after all others have run.", || {
        calm(|| run_behind_slow_job(10));
    });
}

fn run_behind_slow_job(count: usize) {
    let others_are_done = Signal::default();
    let started = Tally::default();
    run_copies(count, move || match started.increment() {
        1 => others_are_done.wait("in its job, which ends after the others"),
        position if position == count => others_are_done.set(),
        _ => {}
    });
}

/// Passes copies of `job` to `run_all`, and checks that all have finished when it returns.
fn run_copies(count: usize, job: impl Fn() + Send + Sync + 'static) {
    let job = Arc::new(job);
    let finished = Arc::new(Tally::default());
    let mut jobs: Vec<Job> = Vec::new();
    for _ in 0..count {
        let job = Arc::clone(&job);
        let finished = Arc::clone(&finished);
        jobs.push(Box::new(move || {
            job();
            finished.increment();
        }));
    }

    run_all(jobs);

    assert!(finished.get() == count, "`run_all` returns after {} of {count} jobs", finished.get());
}
