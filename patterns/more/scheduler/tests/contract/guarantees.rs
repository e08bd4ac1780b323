//! Tests of jobs that run at an interval, one per guarantee. Cron jobs are tested in `cron.rs`.
//!
//! The tests pause tokio's clock, which then jumps ahead whenever all tasks are waiting. So they
//! can assert the exact millisecond at which each run starts.

use std::future::{pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use scheduler::Scheduler;
use tokio::task::yield_now;
use tokio::time::{Instant, Sleep, advance, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

/// Records when runs start, in milliseconds since the log was created.
#[derive(Clone)]
struct Log {
    created: Instant,
    starts: Arc<Mutex<Vec<u128>>>,
}

impl Log {
    fn new() -> Self {
        Self { created: Instant::now(), starts: Arc::default() }
    }

    fn record_start(&self) {
        self.starts.lock().unwrap().push(self.created.elapsed().as_millis());
    }

    /// Returns a job whose runs are recorded and take `duration`.
    fn job(&self, duration: Duration) -> impl FnMut() -> Sleep + use<> {
        let log = self.clone();
        move || {
            log.record_start();
            sleep(duration)
        }
    }

    fn starts(&self) -> Vec<u128> {
        self.starts.lock().unwrap().clone()
    }

    /// Every job holds a clone of the log, so the reference count tells whether one is left.
    fn all_jobs_are_dropped(&self) -> bool {
        Arc::strong_count(&self.starts) == 1
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_runs_at_once_and_then_at_every_interval() {
    let log = Log::new();
    let mut jobs = Scheduler::new();
    jobs.every(SECOND, log.job(SECOND / 2));

    sleep(Duration::from_millis(3500)).await;
    assert_eq!(log.starts(), [0, 1000, 2000, 3000]);
}

/// The first run overruns three ticks and the third overruns one. Each is followed by a single late
/// run, and then the job is back on whole seconds.
#[tokio::test(start_paused = true)]
async fn times_missed_during_a_run_become_one_run_after_it() {
    let log = Log::new();
    let job_log = log.clone();
    let mut run_millis = [3500, 0, 1200].into_iter();
    let mut jobs = Scheduler::new();
    jobs.every(SECOND, move || {
        job_log.record_start();
        sleep(Duration::from_millis(run_millis.next().unwrap_or(0)))
    });

    sleep(Duration::from_millis(7500)).await;
    assert_eq!(log.starts(), [0, 3500, 4000, 5200, 6000, 7000]);
}

#[tokio::test(start_paused = true)]
async fn times_missed_while_the_process_was_frozen_become_one_run() {
    let log = Log::new();
    let mut jobs = Scheduler::new();
    jobs.every(SECOND, log.job(Duration::ZERO));
    sleep(SECOND / 2).await;

    advance(HOUR).await;
    sleep(SECOND).await;
    assert_eq!(log.starts(), [0, 3_600_500, 3_601_000]);
}

#[tokio::test(start_paused = true)]
async fn a_thousand_jobs_each_keep_their_own_interval() {
    let mut jobs = Scheduler::new();
    let mut logs = Vec::new();
    for seconds in (1..=100_u32).cycle().take(1_000) {
        let log = Log::new();
        jobs.every(SECOND * seconds, log.job(Duration::ZERO));
        logs.push((seconds, log));
    }

    sleep(Duration::from_millis(99_500)).await;
    for (seconds, log) in logs {
        // One run at the start, and one per full interval.
        let expected_runs = 1 + 99 / seconds as usize;
        assert_eq!(log.starts().len(), expected_runs, "every {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_job_does_not_delay_the_others() {
    let log = Log::new();
    let mut jobs = Scheduler::new();
    jobs.every(SECOND, pending);
    jobs.every(SECOND, log.job(SECOND / 2));

    sleep(Duration::from_millis(1500)).await;
    assert_eq!(log.starts(), [0, 1000]);
}

#[tokio::test(start_paused = true)]
async fn a_new_job_does_not_wait_for_one_that_is_due_later() {
    let log = Log::new();
    let mut jobs = Scheduler::new();
    jobs.every(HOUR, || ready(()));
    sleep(SECOND).await;

    jobs.every(SECOND, log.job(SECOND / 2));
    sleep(Duration::from_millis(1500)).await;
    assert_eq!(log.starts(), [1000, 2000]);
}

#[tokio::test]
async fn a_job_that_is_always_due_lets_other_tasks_run() {
    const MAX_RUNS: usize = 1_000;

    let log = Log::new();
    let job_log = log.clone();
    let mut jobs = Scheduler::new();
    jobs.every(Duration::from_nanos(1), move || {
        job_log.record_start();
        // If the job never yields, this lets the test fail instead of hang.
        let is_starving = job_log.starts().len() == MAX_RUNS;
        async move {
            if is_starving {
                pending::<()>().await;
            }
        }
    });

    while log.starts().is_empty() {
        yield_now().await;
    }
    assert!(log.starts().len() < MAX_RUNS);
}

#[tokio::test(start_paused = true)]
async fn a_panic_ends_only_its_run() {
    let log = Log::new();
    let job_log = log.clone();
    let mut jobs = Scheduler::new();
    jobs.every(SECOND, move || {
        job_log.record_start();
        let run = job_log.starts().len();

        // The first run panics before it returns its future, and the second one inside that future.
        assert_ne!(run, 1, "a panic in the closure");
        async move { assert_ne!(run, 2, "a panic in the future") }
    });

    sleep(Duration::from_millis(2500)).await;
    assert_eq!(log.starts(), [0, 1000, 2000]);
}

#[tokio::test(start_paused = true)]
async fn stop_waits_for_runs_in_progress_and_starts_no_more() {
    let log = Log::new();
    let mut jobs = Scheduler::new();
    for seconds in [0, 1, 3] {
        jobs.every(SECOND * 2, log.job(SECOND * seconds));
    }
    sleep(SECOND / 2).await;

    // Spawning it also checks that the future is `Send`.
    tokio::spawn(timeout(HOUR, jobs.stop())).await.unwrap().unwrap();
    assert_eq!(log.created.elapsed(), SECOND * 3);
    assert_eq!(log.starts(), [0, 0, 0]);
    assert!(log.all_jobs_are_dropped());
}

#[tokio::test(start_paused = true)]
async fn a_scheduler_without_jobs_stops_at_once() {
    timeout(Duration::ZERO, Scheduler::new().stop()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn dropping_the_scheduler_aborts_all_jobs() {
    let log = Log::new();
    let mut jobs = Scheduler::new();
    jobs.every(SECOND, log.job(Duration::ZERO));
    jobs.every(SECOND, log.job(HOUR));
    sleep(SECOND / 2).await;

    drop(jobs);
    sleep(SECOND).await;
    assert_eq!(log.starts(), [0, 0]);
    assert!(log.all_jobs_are_dropped());
}

#[tokio::test(start_paused = true)]
async fn the_longest_interval_runs_once() {
    let log = Log::new();
    let mut jobs = Scheduler::new();
    jobs.every(Duration::MAX, log.job(Duration::ZERO));

    sleep(HOUR * 100).await;
    assert_eq!(log.starts(), [0]);
    assert!(!log.all_jobs_are_dropped(), "the job has panicked");
}

#[tokio::test]
#[should_panic(expected = "the interval must be greater than zero")]
async fn an_interval_of_zero_panics() {
    Scheduler::new().every(Duration::ZERO, || ready(()));
}
