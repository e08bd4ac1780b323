//! Judges the exercise `job-timeout`: `run_next` must run one job from its arrival to its end,
//! however long that takes, or else return after a minute.
//!
//! The runner compiles this file with the reader's `job_timeout.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::time::Duration;

use exercises::models::clock;
use exercises::{Judge, Tally, block_on, note, role, take_time, together, until_tasks_wait};
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use super::job_timeout::run_next;
use crate::require_send;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("A job arrives after 45 seconds, and takes 30 seconds to run.", || run_job(45, 30));
    judge.check("A job arrives after one second, and takes a day to run.", || run_job(1, 86_400));
    judge.check("A job arrives after one second, and takes five to run.", || run_job(1, 5));
    judge.check("No job arrives.", || {
        let (_sender, mut queue) = mpsc::channel(1);
        let start = Instant::now();
        block_on(require_send(run_next(&mut queue, async |_| {})));
        let seconds = start.elapsed().as_secs();
        assert!(seconds == 60, "`run_next` returns after {seconds} s instead of a minute");
    });
    judge.check("Two jobs are in the queue, which is closed.", || {
        clock::pause();
        let (sender, mut queue) = mpsc::channel(2);
        sender.try_send(1).unwrap();
        sender.try_send(2).unwrap();
        drop(sender);
        block_on(run_next(&mut queue, async |job| note!("runs job {job}")));
        assert!(queue.len() < 2, "no job runs");
        assert!(queue.try_recv() == Ok(2), "one call takes both jobs from the queue");
    });
    judge.check("The queue is closed and empty.", || {
        let (_, mut queue) = mpsc::channel(1);
        block_on(run_next(&mut queue, async |job| panic!("job {job} was never in the queue")));
    });
}

/// Checks that one call of `run_next` finishes a job that arrives and runs in simulated time.
fn run_job(arrival_seconds: u64, run_seconds: u64) {
    clock::pause();
    let (sender, mut queue) = mpsc::channel(1);
    let [started, finished, returned] = [(); 3].map(|()| Tally::default());
    let start = Instant::now();
    let job_ends = Notify::new();
    let run = async |_| {
        take_time();
        note!("the job starts at {} s", start.elapsed().as_secs());
        assert!(started.increment() == 1, "the job is cancelled and started again");
        job_ends.notified().await;
        finished.increment();
    };
    let worker = || {
        block_on(run_next(&mut queue, run));
        note!("`run_next` returns at {} s", start.elapsed().as_secs());
        assert!(finished.get() == 1, "the job has not finished");
        returned.increment();
    };
    let outside = || {
        pass_time(arrival_seconds);
        sender.try_send(1).unwrap();
        until_tasks_wait();
        assert!(started.get() == 1, "the job starts later, not when it arrives");
        pass_time(run_seconds);
        job_ends.notify_one();
        until_tasks_wait();
        assert!(returned.get() == 1, "`run_next` goes on after the job");
    };

    together([role("worker", worker), role("outside", outside)]);
}

/// Advances the paused clock while the worker waits, and lets it react.
fn pass_time(seconds: u64) {
    until_tasks_wait();
    // With two steps, the first scenario's trace shows the timeout at its exact time.
    for _ in 0..2 {
        clock::advance(Duration::from_secs(seconds) / 2);
        until_tasks_wait();
    }
}
