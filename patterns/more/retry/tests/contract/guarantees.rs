//! Tests of `Retry`, one per guarantee.
//!
//! The tests pause tokio's clock, which then jumps ahead whenever all tasks are waiting. So they
//! can measure delays exactly. Tests that depend on the jitter seed the random number generator.

use std::cell::Cell;
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use retry::{Next, Policy, Retry};
use tokio::sync::Semaphore;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep, timeout};
use tokio_test::{assert_pending, task::spawn};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

/// A policy whose budget pays for every retry.
const POLICY: Policy = Policy {
    max_retries: 4,
    initial_backoff: SECOND,
    max_backoff: Duration::from_secs(5),
    budget_percent: 100,
};

/// A policy that never sleeps, so that no time passes in which a free retry could be earned.
const NO_BACKOFF: Policy = Policy { initial_backoff: Duration::ZERO, ..POLICY };

/// Makes a call whose every attempt is classified as `next`. Returns the delay before each retry.
async fn delays(retry: &Retry, next: Next) -> Vec<Duration> {
    let mut attempts = Vec::new();
    let operation = || {
        attempts.push(Instant::now());
        ready(())
    };
    retry.run(operation, |()| next).await;

    assert_eq!(attempts.last(), Some(&Instant::now()), "there is a delay after the last attempt");
    attempts.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

/// Makes a call that always fails, and returns how often it was retried.
async fn count_retries(retry: &Retry) -> usize {
    delays(retry, Next::Retry).await.len()
}

#[tokio::test(start_paused = true)]
async fn the_first_accepted_result_is_returned() {
    let mut results = [Err("busy"), Err("busy"), Ok(3), Ok(4)].into_iter();
    let classify = |result: &Result<_, _>| if result.is_ok() { Next::Return } else { Next::Retry };

    let result = Retry::new(POLICY).run(|| ready(results.next().unwrap()), classify).await;
    assert_eq!(result, Ok(3));
}

#[tokio::test(start_paused = true)]
async fn the_default_policy_outlasts_a_restart_of_five_seconds() {
    fastrand::seed(1);
    let mut survivors = 0;
    for _ in 0..1_000 {
        let delays = delays(&Retry::new(Policy::default()), Next::Retry).await;
        survivors += u32::from(delays.iter().sum::<Duration>() >= SECOND * 5);
    }
    assert!(survivors >= 990, "{survivors} of 1,000 callers");
}

#[tokio::test(start_paused = true)]
async fn a_call_is_retried_at_most_max_retries_times() {
    for max_retries in [0, 1, 4] {
        let retry = Retry::new(Policy { max_retries, ..POLICY });
        assert_eq!(count_retries(&retry).await, max_retries as usize);
    }
}

#[tokio::test(start_paused = true)]
async fn each_delay_is_random_up_to_a_bound_that_doubles() {
    fastrand::seed(7);
    let retry = Retry::new(POLICY);
    let mut calls = Vec::new();
    for _ in 0..1_000 {
        calls.push(delays(&retry, Next::Retry).await);
    }

    // The last bound is capped by `max_backoff`.
    let bounds = [SECOND, SECOND * 2, SECOND * 4, SECOND * 5];
    for (index, bound) in bounds.into_iter().enumerate() {
        let mut samples: Vec<_> = calls.iter().map(|delays| delays[index]).collect();
        samples.sort();
        assert!(samples.iter().all(|&sample| sample <= bound));

        // The samples are spread evenly between zero and the bound.
        for tenth in 0..10 {
            let sample = samples[100 * tenth as usize];
            let expected = bound * tenth / 10;
            assert!(sample.abs_diff(expected) < bound / 15, "{sample:?} is not near {expected:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_requested_delay_is_honored_and_jitter_is_added() {
    fastrand::seed(7);
    let retry = Retry::new(POLICY);
    let mut samples = Vec::new();
    for _ in 0..100 {
        let call_delays = delays(&retry, Next::RetryAfter(SECOND * 5)).await;
        samples.push(call_delays[0]);
    }

    let shortest = *samples.iter().min().unwrap();
    let longest = *samples.iter().max().unwrap();
    assert!(shortest >= SECOND * 5 && longest <= SECOND * 6);
    assert!(longest.abs_diff(shortest) > SECOND / 2, "the delays have too little jitter");
}

#[tokio::test(start_paused = true)]
async fn a_requested_delay_above_max_backoff_ends_the_call() {
    for requested in [POLICY.max_backoff + Duration::from_nanos(1), Duration::MAX] {
        assert_eq!(delays(&Retry::new(POLICY), Next::RetryAfter(requested)).await, []);
    }
}

#[tokio::test(start_paused = true)]
async fn run_within_returns_none_if_the_first_attempt_hangs() {
    let start = Instant::now();
    let result = Retry::new(POLICY).run_within(SECOND * 2, pending::<()>, |()| Next::Retry).await;

    assert_eq!(result, None);
    assert_eq!(start.elapsed(), SECOND * 2);
}

#[tokio::test(start_paused = true)]
async fn run_within_returns_the_last_result_if_a_retry_hangs() {
    let mut results = ["first error", "second error"].into_iter();
    let operation = || {
        let result = results.next();
        async move { if let Some(result) = result { result } else { pending().await } }
    };

    let start = Instant::now();
    let result = Retry::new(POLICY).run_within(SECOND * 60, operation, |_| Next::Retry).await;

    assert_eq!(result, Some("second error"));
    assert_eq!(start.elapsed(), SECOND * 60);
}

#[tokio::test(start_paused = true)]
async fn run_within_returns_early_if_there_is_no_time_for_a_retry() {
    let retry = Retry::new(POLICY);
    let start = Instant::now();
    let classify = |_: &_| Next::RetryAfter(SECOND * 2);

    let result = retry.run_within(SECOND * 2, || ready("busy"), classify).await;
    assert_eq!(result, Some("busy"));
    assert_eq!(start.elapsed(), Duration::ZERO);

    let result = retry.run_within(Duration::MAX, || ready("busy"), classify).await;
    assert_eq!(result, Some("busy"));
    assert!(start.elapsed() >= SECOND * 8, "with enough time, all retries are made");
}

#[test]
fn the_retry_after_header_holds_seconds_or_a_date() {
    assert_eq!(Next::from_header(Some("120")), Next::RetryAfter(SECOND * 120));
    assert_eq!(Next::from_header(Some(" 0 ")), Next::RetryAfter(Duration::ZERO));

    let past = "Sun, 06 Nov 1994 08:49:37 GMT";
    assert_eq!(Next::from_header(Some(past)), Next::RetryAfter(Duration::ZERO));

    let in_an_hour = httpdate::fmt_http_date(SystemTime::now() + HOUR);
    let Next::RetryAfter(delay) = Next::from_header(Some(in_an_hour)) else {
        panic!("the date was not recognized")
    };
    assert!(delay > Duration::from_mins(50) && delay <= HOUR);
}

#[test]
fn a_missing_or_invalid_header_means_a_normal_retry() {
    assert_eq!(Next::from_header(None::<&str>), Next::Retry);
    for invalid in [&b""[..], b"-1", b"1.5", b"soon", b"\xff", b"99999999999999999999"] {
        assert_eq!(Next::from_header(Some(invalid)), Next::Retry);
    }
}

#[tokio::test(start_paused = true)]
async fn retries_stay_within_the_budget_when_every_call_fails() {
    let retry = Retry::new(Policy { budget_percent: 20, ..NO_BACKOFF });
    let mut retries = 0;
    for _ in 0..5_000 {
        retries += count_retries(&retry.clone()).await;
    }

    // The budget starts with 200 retries, and every fifth attempt earns another.
    assert!(retries.abs_diff(200 + (5_000 + retries) / 5) <= 1, "{retries} retries");
}

/// Starts all calls at once. Their attempts queue for a service that handles 16 at a time.
/// `fails` gets the number of a call and of its attempt, both from zero.
async fn run_backlog(calls: u32, policy: Policy, fails: impl Fn(u32, u32) -> bool) -> Backlog {
    let retry = Retry::new(policy);
    let service = Semaphore::new(16);
    let total_attempts = Cell::new(0);

    let call = async |number| {
        let attempts = Cell::new(0);
        let attempt = || async {
            let _permit = service.acquire().await.unwrap();
            sleep(Duration::from_millis(10)).await;
            let has_failed = fails(number, attempts.get());
            attempts.update(|count| count + 1);
            total_attempts.update(|count| count + 1);
            if has_failed { Next::Retry } else { Next::Return }
        };
        retry.run(attempt, |next| *next).await
    };
    // Without `unconstrained`, all calls that wait are polled again whenever the task has to yield.
    let results = unconstrained(join_all((0..calls).map(call))).await;

    let failed_calls = results.iter().filter(|next| **next == Next::Retry).count();
    Backlog { failed_calls, attempts: total_attempts.get() }
}

struct Backlog {
    failed_calls: usize,
    attempts: u32,
}

#[tokio::test(start_paused = true)]
async fn a_backlog_loses_no_call_if_a_tenth_of_them_fail_once() {
    let fails = |call, attempt| call % 10 == 0 && attempt == 0;
    assert_eq!(run_backlog(4_000, Policy::default(), fails).await.failed_calls, 0);
}

/// The retries queue behind all first attempts, so they have to earn their own retries.
#[tokio::test(start_paused = true)]
async fn a_backlog_loses_no_call_if_its_retries_fail_as_often_as_its_first_attempts() {
    let fails = |call, attempt| attempt < 3 && call % 6_u32.pow(attempt + 1) == 0;
    assert_eq!(run_backlog(10_000, Policy::default(), fails).await.failed_calls, 0);
}

#[tokio::test(start_paused = true)]
async fn an_outage_adds_about_a_quarter_to_the_attempts_of_a_backlog() {
    let attempts = run_backlog(4_000, Policy::default(), |_, _| true).await.attempts;
    assert!((5_000..5_300).contains(&attempts), "{attempts} attempts");
}

#[tokio::test(start_paused = true)]
async fn a_budget_of_100_percent_never_runs_out() {
    assert_eq!(run_backlog(2_000, POLICY, |_, _| true).await.attempts, 5 * 2_000);
}

#[tokio::test(start_paused = true)]
async fn the_budget_holds_at_most_what_a_thousand_attempts_earn() {
    let retry = Retry::new(Policy { budget_percent: 10, max_retries: 1_000, ..NO_BACKOFF });
    for _ in 0..5_000 {
        delays(&retry, Next::Return).await;
    }
    assert_eq!(count_retries(&retry).await, 100 + 11 + 1, "saved, newly earned, and free");
}

#[tokio::test(start_paused = true)]
async fn an_empty_budget_allows_one_retry_per_second() {
    let retry = Retry::new(Policy { budget_percent: 0, ..NO_BACKOFF });
    for idle_seconds in 1..10 {
        assert_eq!(count_retries(&retry).await, 1);
        assert_eq!(count_retries(&retry).await, 0);
        // Free retries are not saved up during a longer pause.
        sleep(SECOND * idle_seconds).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_is_ruled_out_does_not_spend_the_budget() {
    let retry = Retry::new(Policy { budget_percent: 0, ..NO_BACKOFF });

    // There is no time for this retry, so the one free retry is left for the next call.
    retry.run_within(SECOND, || ready(()), |()| Next::RetryAfter(SECOND)).await;
    assert_eq!(count_retries(&retry).await, 1);
}

#[tokio::test(start_paused = true)]
async fn run_drops_a_result_before_the_delay() {
    // Each result holds a clone, as a response holds its connection.
    let connection = Arc::new(());
    let retry = Retry::new(POLICY);
    let mut call = spawn(retry.run(|| ready(Arc::clone(&connection)), |_| Next::Retry));

    assert_pending!(call.poll());
    assert_eq!(Arc::strong_count(&connection), 1);
}

#[tokio::test(start_paused = true)]
async fn a_panicking_operation_does_not_affect_other_calls() {
    let retry = Retry::new(POLICY);
    let shared = retry.clone();
    let call = async move { shared.run(|| async { panic!("on purpose") }, |()| Next::Retry).await };
    tokio::spawn(call).await.unwrap_err();

    assert_eq!(count_retries(&retry).await, 4);
}

#[tokio::test(start_paused = true)]
async fn the_largest_arguments_do_not_overflow() {
    let retry = Retry::new(Policy {
        max_retries: u32::MAX,
        initial_backoff: Duration::MAX,
        max_backoff: Duration::MAX,
        budget_percent: 100,
    });

    // An overflow would panic. Instead, each call is still sleeping after an hour.
    for next in [Next::Retry, Next::RetryAfter(Duration::MAX)] {
        timeout(HOUR, delays(&retry, next)).await.unwrap_err();
    }
}

#[test]
#[should_panic(expected = "`initial_backoff` must not be longer than `max_backoff`")]
fn an_initial_backoff_above_the_maximum_panics() {
    Retry::new(Policy { max_backoff: Duration::ZERO, ..POLICY });
}

#[test]
#[should_panic(expected = "`budget_percent` must be at most 100")]
fn a_budget_above_100_percent_panics() {
    Retry::new(Policy { budget_percent: 101, ..POLICY });
}

#[tokio::test]
async fn a_task_whose_calls_never_wait_lets_other_tasks_run() {
    let retry = Retry::new(POLICY);
    let mut caller = spawn(async {
        for _ in 0..1_000 {
            retry.run(|| ready(()), |()| Next::Return).await;
        }
    });

    // No call has to wait, so the caller can only be pending because it yielded.
    assert_pending!(caller.poll());
}
