//! A stress test of the scheduler on real threads.
//!
//! Each round adds a few jobs with very short intervals, whose runs yield and panic at random. It
//! then either stops or drops the scheduler.
//!
//! It repeats short rounds for 0.1 seconds. Set `STRESS_SECONDS` for a longer run.

use std::env;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use scheduler::Scheduler;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_mins(1);

/// What the runs of one job record about themselves.
#[derive(Default)]
struct Job {
    is_running: AtomicBool,
    has_overlapped: AtomicBool,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_never_overlap_runs_or_lose_a_job() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        timeout(TIMEOUT, run_round()).await.expect("the round hangs");
    }
}

async fn run_round() {
    let mut scheduler = Scheduler::new();
    let mut jobs = Vec::new();
    let mut receivers = Vec::new();
    for _ in 0..fastrand::usize(1..5) {
        let job = Arc::new(Job::default());
        jobs.push(Arc::clone(&job));
        let (sender, mut runs) = mpsc::channel(1);
        let interval = Duration::from_micros(fastrand::u64(1..2_000));
        scheduler.every(interval, move || run(Arc::clone(&job), sender.clone()));

        // Wait for a few runs. If the scheduler lost the job, this would hang.
        for _ in 0..fastrand::usize(0..4) {
            runs.recv().await.expect("the job has ended");
        }
        receivers.push(runs);
    }

    if fastrand::bool() {
        scheduler.stop().await;
        for job in &jobs {
            assert!(!job.is_running.load(SeqCst), "`stop` did not wait for a run");
            assert_eq!(Arc::strong_count(job), 1, "a job outlived `stop`");
        }
    } else {
        drop(scheduler);
    }

    // Each channel closes when its job is dropped.
    for mut runs in receivers {
        while let Some(()) = runs.recv().await {}
    }
    assert!(jobs.iter().all(|job| !job.has_overlapped.load(SeqCst)));
}

/// Performs one run of `job`, and reports it on the channel `runs`.
async fn run(job: Arc<Job>, runs: mpsc::Sender<()>) {
    // An assertion would be of no use here, because the scheduler catches panics.
    let was_running = job.is_running.swap(true, SeqCst);
    job.has_overlapped.fetch_or(was_running, SeqCst);

    let _ = runs.try_send(());
    for _ in 0..fastrand::usize(0..3) {
        yield_now().await;
    }
    job.is_running.store(false, SeqCst);

    if fastrand::u8(0..4) == 0 {
        // Unlike `panic!`, `resume_unwind` prints nothing.
        resume_unwind(Box::new(()));
    }
}
