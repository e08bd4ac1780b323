//! Tests of when the supervisor restarts a task, how long it waits, and when it gives up.
//!
//! The tests pause tokio's clock, which then jumps ahead whenever all tasks are waiting, so
//! sleeping for an hour takes no time. To the supervisor, a task that returns has failed, so
//! `ready(())` serves as a task that fails at once.

use std::future::{pending, ready};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use shutdown::Shutdown;
use supervisor::{Failure, Policy, Supervisor};
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);
const POLICY: Policy = Policy { backoff: SECOND, max_restarts: 5, window: MINUTE };

/// A supervisor that records the failures that it reports.
struct Fixture {
    shutdown: Shutdown,
    supervisor: Supervisor,
    failures: Arc<Mutex<Vec<Failure>>>,
}

impl Fixture {
    fn new() -> Self {
        let shutdown = Shutdown::new();
        let failures = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&failures);
        let supervisor =
            Supervisor::new(&shutdown, move |failure| log.lock().unwrap().push(failure));
        Self { shutdown, supervisor, failures }
    }

    fn failures(&self) -> Vec<Failure> {
        self.failures.lock().unwrap().clone()
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_is_restarted_however_it_ends() {
    let fixture = Fixture::new();
    let mut run = 0;
    fixture.supervisor.spawn("orders", POLICY, move |_| {
        run += 1;
        // The first run panics before it has even created its future.
        assert!(run != 1, "in the closure");
        async move {
            match run {
                2 => panic!("in run {run}"),
                3 => Err("no connection"),
                4 => Ok(()),
                _ => pending().await,
            }
        }
    });
    sleep(MINUTE).await;

    let failures = fixture.failures();
    let reasons: Vec<_> = failures.iter().map(|failure| failure.reason.as_str()).collect();
    let expected = [
        "panicked: in the closure",
        "panicked: in run 2",
        "returned Err(\"no connection\")",
        "returned Ok(())",
    ];
    assert_eq!(reasons, expected);
    assert!(failures[1].to_string().starts_with("orders panicked: in run 2; restarting in "));
}

#[tokio::test(start_paused = true)]
async fn the_delay_doubles_with_each_failure_and_is_reset_by_a_long_run() {
    const LONG_RUN: usize = 9;
    // The backoff is capped at the window of 60 seconds, and starts over after the long run.
    const EXPECTED_BACKOFF_SECONDS: [u32; 10] = [1, 2, 4, 8, 16, 32, 60, 60, 1, 2];

    let fixture = Fixture::new();
    let starts = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&starts);
    fixture.supervisor.spawn("prices", Policy { max_restarts: usize::MAX, ..POLICY }, move |_| {
        let mut log = log.lock().unwrap();
        log.push(Instant::now());
        sleep(if log.len() == LONG_RUN { MINUTE } else { SECOND / 10 })
    });
    sleep(MINUTE * 7).await;

    let failures = fixture.failures();
    let starts = starts.lock().unwrap();
    for (index, seconds) in EXPECTED_BACKOFF_SECONDS.into_iter().enumerate() {
        let delay = failures[index].restart_in.unwrap();
        let backoff = SECOND * seconds;
        // Jitter shortens each delay by up to half.
        assert!((backoff / 2..=backoff).contains(&delay), "{delay:?} for {backoff:?}");
        assert!(starts[index + 1] - starts[index] >= delay, "it restarted too early");
    }
}

/// Each run lasts longer than the first delay, like a handshake with a distant server that is down.
#[tokio::test(start_paused = true)]
async fn a_task_that_takes_a_moment_to_fail_backs_off_too() {
    let fixture = Fixture::new();
    let policy = Policy { max_restarts: usize::MAX, ..Policy::default() };
    fixture.supervisor.spawn("prices", policy, |_| sleep(SECOND / 5));
    sleep(MINUTE * 10).await;

    let failures = fixture.failures().len();
    assert!(failures <= 30, "{failures} attempts in ten minutes");
}

#[tokio::test(start_paused = true)]
async fn tasks_that_fail_together_restart_at_different_times() {
    let fixture = Fixture::new();
    fixture.supervisor.spawn("first", POLICY, |_| ready(()));
    fixture.supervisor.spawn("second", POLICY, |_| ready(()));
    sleep(SECOND / 10).await;

    let failures = fixture.failures();
    assert_ne!(failures[0].restart_in, failures[1].restart_in);
}

#[tokio::test(start_paused = true)]
async fn a_task_that_fails_too_often_stops_the_program() {
    let fixture = Fixture::new();
    fixture.supervisor.spawn("orders", POLICY, |_| ready(()));
    fixture.supervisor.spawn("prices", POLICY, |shutdown| shutdown.stopped());

    timeout(HOUR, fixture.shutdown.stopped()).await.unwrap();
    let unfinished = fixture.shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty());

    let failures = fixture.failures();
    assert_eq!(failures.len(), POLICY.max_restarts + 1);
    assert_eq!(failures[POLICY.max_restarts].to_string(), "orders returned (); not restarting");
}

#[tokio::test(start_paused = true)]
async fn long_delays_do_not_hide_failures() {
    let fixture = Fixture::new();
    // By the wall clock, this task fails at most twice per window.
    fixture.supervisor.spawn("orders", Policy { backoff: MINUTE, ..POLICY }, |_| ready(()));

    let stopped = timeout(MINUTE * 6, fixture.shutdown.stopped()).await;
    assert!(stopped.is_ok(), "the supervisor should have given up after five restarts");
}

#[tokio::test(start_paused = true)]
async fn failures_outside_the_window_are_forgotten() {
    let fixture = Fixture::new();
    // This makes exactly five failures per minute of running time.
    fixture.supervisor.spawn("orders", POLICY, |_| sleep(SECOND * 12));
    sleep(HOUR).await;

    assert!(!fixture.shutdown.is_stopping());
    assert!(fixture.failures().len() > 100, "the task should have kept failing");
}

#[tokio::test(start_paused = true)]
async fn the_shutdown_waits_for_a_run_and_does_not_restart_it() {
    let fixture = Fixture::new();
    let start = Instant::now();
    fixture.supervisor.spawn("orders", POLICY, |_| sleep(SECOND * 3));
    sleep(SECOND).await;

    let unfinished = fixture.shutdown.finish(MINUTE).await;
    assert!(unfinished.is_empty());
    assert_eq!(start.elapsed(), SECOND * 3);
    assert!(fixture.failures().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_shutdown_does_not_wait_for_a_delay() {
    let fixture = Fixture::new();
    fixture.supervisor.spawn("orders", Policy { backoff: MINUTE, ..POLICY }, |_| ready(()));
    sleep(SECOND).await;

    let start = Instant::now();
    let unfinished = fixture.shutdown.finish(MINUTE).await;
    assert!(unfinished.is_empty());
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn no_run_starts_after_the_shutdown_has_begun() {
    let fixture = Fixture::new();
    fixture.shutdown.stop();
    fixture.supervisor.spawn("late", POLICY, |_| pending::<()>());

    let unfinished = fixture.shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_panic_during_the_shutdown_is_reported() {
    let fixture = Fixture::new();
    fixture.supervisor.spawn("orders", POLICY, |shutdown| async move {
        shutdown.stopped().await;
        panic!("on purpose")
    });
    sleep(SECOND).await;

    let unfinished = fixture.shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty());
    assert_eq!(fixture.failures()[0].to_string(), "orders panicked: on purpose; not restarting");
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_the_callback_does_not_end_the_supervision() {
    let shutdown = Shutdown::new();
    let supervisor = Supervisor::new(&shutdown, |failure| panic!("{failure}"));
    let runs = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&runs);
    supervisor.spawn("orders", POLICY, move |_| ready(counter.fetch_add(1, SeqCst)));

    timeout(HOUR, shutdown.stopped()).await.unwrap();
    assert_eq!(runs.load(SeqCst), POLICY.max_restarts + 1);
}

#[tokio::test]
#[should_panic(expected = "`backoff` must be greater than zero")]
async fn a_backoff_of_zero_panics() {
    let policy = Policy { backoff: Duration::ZERO, ..POLICY };
    Fixture::new().supervisor.spawn("orders", policy, |_| ready(()));
}

#[tokio::test]
#[should_panic(expected = "`window` must be at least as long as `backoff`")]
async fn a_backoff_longer_than_the_window_panics() {
    let policy = Policy { backoff: HOUR, ..POLICY };
    Fixture::new().supervisor.spawn("orders", policy, |_| ready(()));
}
