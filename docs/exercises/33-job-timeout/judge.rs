//! Judges the exercise `job-timeout`: `run_next` must run one job from its arrival to its end,
//! however long that takes, or else return after a minute.
//!
//! The runner compiles this file with the reader's `job_timeout.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::time::Duration;

use exercises::{Judge, Tally, block_on, note, take_time};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::job_timeout::run_next;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("A job arrives after 45 seconds, and takes 30 seconds to run.", || run_job(45, 30));
    judge.check("A job arrives after one second, and takes an hour to run.", || run_job(1, 3600));
    judge.check("A job arrives after one second, and takes five to run.", || run_job(1, 5));
    judge.check("No job arrives.", || {
        let (_sender, mut queue) = mpsc::channel(1);
        let start = Instant::now();
        block_on(run_next(&mut queue, async |_| {}));
        let seconds = start.elapsed().as_secs();
        assert!(seconds == 60, "`run_next` returns after {seconds} s instead of a minute");
    });
    judge.check("Two jobs are in the queue.", || {
        let (sender, mut queue) = mpsc::channel(2);
        sender.try_send(1).unwrap();
        sender.try_send(2).unwrap();
        block_on(run_next(&mut queue, async |job| note!("runs job {job}")));
        assert!(queue.try_recv() == Ok(2), "one call takes both jobs from the queue");
    });
    judge.check("The queue is closed.", || {
        let (_, mut queue) = mpsc::channel(1);
        block_on(run_next(&mut queue, async |job| panic!("job {job} was never in the queue")));
    });
}

/// Checks that one call of `run_next` finishes a job that arrives and runs in simulated time.
fn run_job(arrival_seconds: u64, run_seconds: u64) {
    let (sender, mut queue) = mpsc::channel(1);
    let finished = Tally::default();
    let start = Instant::now();
    let run = async |_| {
        take_time();
        let seconds = start.elapsed().as_secs();
        note!("the job starts at {seconds} s");
        assert!(seconds == arrival_seconds, "the job starts at {seconds} s, not when it arrives");
        sleep(Duration::from_secs(run_seconds)).await;
        finished.increment();
    };
    let producer = async {
        sleep(Duration::from_secs(arrival_seconds)).await;
        sender.send(1).await.unwrap();
    };
    let worker = async {
        run_next(&mut queue, run).await;
        let seconds = start.elapsed().as_secs();
        note!("`run_next` returns at {seconds} s");
        assert!(finished.get() == 1, "the job has not finished");
        assert!(seconds == arrival_seconds + run_seconds, "`run_next` goes on after the job");
    };

    block_on(async { tokio::join!(producer, worker) });
}
