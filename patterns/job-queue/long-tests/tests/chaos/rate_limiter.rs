//! Four processes share a rate limit in Redis.

use job_queue_long_tests::{Redis, chaos_duration, report, sleep, unix_time};
use rate_limiter::redis::RateLimiter;
use tokio::time::Instant;

use super::{Group, RETRY_DELAY, SECOND, open_with_retries, sleep_up_to};

const CALLS_PER_SECOND: u32 = 100;
const BURST: u32 = 10;

/// Calls as fast as the limit allows, and reports the time of each call in milliseconds.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn caller() {
    let open =
        async |url: &str| RateLimiter::open(url, "mail", CALLS_PER_SECOND, SECOND, BURST).await;
    let limiter = open_with_retries(open).await;
    loop {
        match limiter.acquire().await {
            Ok(()) => report(&unix_time().as_millis().to_string()),
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

/// Redis forgets the limit when it crashes, so each round counts the calls between two crashes.
#[tokio::test]
async fn four_processes_keep_one_limit() {
    let Some(mut redis) = Redis::start("the rate limiter's chaos test") else { return };
    let mut callers = Group::start("rate_limiter::caller", redis.url(), 4);
    let mut faults = 0;
    let mut total_calls = 0;
    let mut total_allowed = 0;

    let end = Instant::now() + chaos_duration(15);
    while Instant::now() < end {
        // This gives the callers time to connect.
        sleep(2 * SECOND).await;

        let round_start = unix_time().as_millis();
        for _ in 0..fastrand::u32(5..20) {
            sleep_up_to(2_000).await;
            callers.collect_lines();
            callers.inject_fault().await;
            faults += 1;
        }
        let round_end = unix_time().as_millis();

        // A paused caller may not have reported its last call yet.
        callers.resume_all();
        sleep(SECOND / 2).await;
        callers.collect_lines();

        let times = callers.all_lines().map(|line| line.parse::<u128>().unwrap());
        let calls = times.filter(|time| (round_start..round_end).contains(time)).count() as u32;
        let allowed = (round_end - round_start) as u32 * CALLS_PER_SECOND / 1_000;
        // A call is reported a moment after it was admitted, so allow two more at the boundary.
        assert!(calls <= allowed + BURST + 2, "{calls} calls passed, but the limit is {allowed}");
        total_calls += calls;
        total_allowed += allowed;

        redis.crash_and_restart();
        faults += 1;
    }

    assert!(total_calls > total_allowed * 9 / 10, "only {total_calls} of {total_allowed} passed");
    eprintln!(
        "COUNT {total_calls} of {total_allowed} allowed calls passed despite {faults} faults"
    );
}
