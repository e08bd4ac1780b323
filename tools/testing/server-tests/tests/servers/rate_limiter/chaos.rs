//! Tests the rate limiter on a Redis primary with a replica, while processes and servers fail.
//!
//! In the chaos test, four processes share one limit, and two of them are a newer version that has
//! lowered it. Each runs one of the ignored tests in this file, and reports the time of every call
//! that it was allowed. Together they must never exceed the higher limit.

use std::ops::Range;

use rate_limiter::redis::{Rate, RateLimiter};
use test_support::{
    ReplicatedRedis, chaos_duration, open_with_retries, report, sleep, unix_time, wait_until,
};
use tokio::time::Instant;

use crate::chaos::{Group, MAX_OVERTIME, RETRY_DELAY, SECOND, sleep_up_to};

const CALLS_PER_SECOND: u32 = 20;
const BURST: u32 = 20;
const PROCESSES: u32 = 4;

#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn old_caller() {
    call(CALLS_PER_SECOND, BURST).await;
}

#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn new_caller() {
    call(CALLS_PER_SECOND * 3 / 4, BURST / 4).await;
}

/// Calls as fast as the limit allows, and reports the time of each call in milliseconds.
async fn call(rate: u32, burst: u32) {
    let rate = Rate::per_second(rate).with_burst(burst);
    let open = async |url: &str| RateLimiter::open(url, "mail", rate).await;
    let limiter = open_with_retries(open).await;
    loop {
        match limiter.acquire().await {
            Ok(()) => report(&unix_time().as_millis().to_string()),
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_resume_when_the_primary_becomes_a_replica() {
    let Some(mut redis) = ReplicatedRedis::start("rate-limiter in a switchover").await else {
        return;
    };
    let rate = Rate::per_second(100);
    let limiter = RateLimiter::open(&redis.url(), "mail", rate).await.unwrap();

    redis.switch_over().await;
    limiter.acquire().await.expect_err("the old connection is read-only");
    wait_until("a call is allowed", async || limiter.acquire().await.is_ok()).await;

    let error = RateLimiter::open(&redis.replica.url(), "mail", rate).await.unwrap_err();
    assert_eq!(error.code(), Some("READONLY"));
}

/// Counts the calls that were reported with a time in this range of milliseconds.
fn count_calls(versions: &[Group], period: Range<u128>) -> u32 {
    let lines = versions.iter().flat_map(Group::all_lines);
    let times = lines.map(|line| line.parse::<u128>().unwrap());
    times.filter(|time| period.contains(time)).count() as u32
}

/// A fault of Redis can refill the bucket, so the test runs in rounds. Each round kills and pauses
/// only callers, checks the number of their calls, and ends with one fault of Redis.
#[tokio::test(flavor = "multi_thread")]
async fn four_processes_keep_one_limit() {
    let Some(mut redis) = ReplicatedRedis::start("rate-limiter under chaos").await else { return };
    let mut versions = ["rate_limiter::chaos::old_caller", "rate_limiter::chaos::new_caller"]
        .map(|test| Group::start(test, redis.url(), 2));
    let mut faults = 0;
    let mut total_calls = 0;
    let mut total_allowed = 0;

    let duration = chaos_duration(8);
    let end = Instant::now() + duration;
    while Instant::now() < end || total_calls == 0 {
        assert!(end.elapsed() < MAX_OVERTIME, "no call has passed");
        // This gives the callers time to connect.
        sleep(2 * SECOND).await;

        let round_start = unix_time().as_millis();
        for _ in 0..fastrand::u32(5..20) {
            sleep_up_to(2 * SECOND).await;
            versions.iter_mut().for_each(Group::collect_lines);
            versions[fastrand::usize(..2)].inject_fault().await;
            faults += 1;
            if Instant::now() > end {
                break;
            }
        }
        let round_end = unix_time().as_millis();

        // A paused caller may not have reported its last call yet.
        versions.iter().for_each(Group::resume_all);
        sleep(SECOND / 2).await;
        versions.iter_mut().for_each(Group::collect_lines);

        let calls = count_calls(&versions, round_start..round_end);
        let allowed = (round_end - round_start) as u32 * CALLS_PER_SECOND / 1_000;
        // A call is reported a moment after it was admitted, so allow one more for each process.
        assert!(
            calls <= allowed + BURST + PROCESSES,
            "{calls} calls passed, but the limit is {allowed}"
        );
        total_calls += calls;
        total_allowed += allowed;

        redis.inject_fault().await;
        faults += 1;
    }

    // The lower of the two rates is three quarters of the limit. A short run on a slow machine can
    // stay far below that.
    if duration >= 60 * SECOND {
        assert!(
            total_calls > total_allowed * 2 / 3,
            "only {total_calls} of {total_allowed} passed"
        );
    }
    eprintln!(
        "COUNT {total_calls} of {total_allowed} allowed calls passed despite {faults} faults"
    );
}
