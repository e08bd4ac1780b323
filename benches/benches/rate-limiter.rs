//! Compares the rate limiter's variants with governor: the cost of a check, and the achieved rate.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use benches::{Contender, Scenario, race, settings};
use criterion::{Criterion, criterion_group, criterion_main};
use governor::{DefaultDirectRateLimiter as Governor, DefaultKeyedRateLimiter, Quota};
use rate_limiter::{PerKey, channel, lock};
use tokio::runtime::Runtime;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
struct Limit {
    tokens: u32,
    period: Duration,
    burst: u32,
}

/// A limit so high that every check passes.
const GENEROUS: Limit = Limit { tokens: 1_000_000_000, period: SECOND, burst: u32::MAX };

/// A limit so low that every check but the first is refused.
const STRICT: Limit = Limit { tokens: 1, period: Duration::from_hours(1), burst: 1 };

/// `rate-limiter/passes` by threads: threads call `try_acquire` on one limiter, and every call
/// passes.
fn passes(criterion: &mut Criterion) {
    compare_checks(criterion, "rate-limiter/passes", GENEROUS, true);
}

/// `rate-limiter/refused` by threads: threads call `try_acquire` on one limiter, and every call is
/// refused.
fn refused(criterion: &mut Criterion) {
    compare_checks(criterion, "rate-limiter/refused", STRICT, false);
}

/// `rate-limiter/keys` by threads: threads call `try_acquire` for 1,000 keys in turn, and every
/// call passes.
fn keys(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "rate-limiter/keys");
    for threads in [1, 2] {
        let keyed = PerKey::new(GENEROUS.tokens, GENEROUS.period, GENEROUS.burst);
        let governor = DefaultKeyedRateLimiter::keyed(quota(GENEROUS));

        let contenders = vec![
            checks("keyed", threads, true, |key| keyed.try_acquire(key).is_ok()),
            checks("governor", threads, true, |key| governor.check_key(&key).is_ok()),
        ];
        scenario.compare(threads, contenders);
    }
}

/// `rate-limiter/waits` by calls per second: one task waits for a token before each call, so the
/// ideal time per call is one second divided by the rate.
fn waits(criterion: &mut Criterion) {
    let runtime = Runtime::new().unwrap();
    let _context = runtime.enter();

    let mut scenario = Scenario::new(criterion, "rate-limiter/waits");
    for tokens in [1_000, 100_000] {
        let burst = tokens / 100;
        let lock = lock::RateLimiter::new(tokens, SECOND, burst);
        let channel = channel::RateLimiter::new(tokens, SECOND, burst);
        let governor = Governor::direct(quota(Limit { tokens, period: SECOND, burst }));

        let contenders = vec![
            acquires("lock", &runtime, burst, async || lock.acquire().await),
            acquires("channel", &runtime, burst, async || channel.acquire().await),
            acquires("governor", &runtime, burst, async || governor.until_ready().await),
        ];
        scenario.compare(tokens as usize, contenders);
    }
}

fn compare_checks(criterion: &mut Criterion, name: &str, limit: Limit, expected: bool) {
    let runtime = Runtime::new().unwrap();
    let _context = runtime.enter();

    let mut scenario = Scenario::new(criterion, name);
    for threads in [1, 2] {
        let lock = lock::RateLimiter::new(limit.tokens, limit.period, limit.burst);
        let channel = channel::RateLimiter::new(limit.tokens, limit.period, limit.burst);
        let governor = Governor::direct(quota(limit));

        // The first check passes under either limit.
        lock.try_acquire().unwrap();
        runtime.block_on(channel.try_acquire()).unwrap();
        governor.check().unwrap();

        let ask_channel = |_| runtime.block_on(channel.try_acquire()).is_ok();
        let contenders = vec![
            checks("lock", threads, expected, |_| lock.try_acquire().is_ok()),
            checks("channel", threads, expected, ask_channel),
            checks("governor", threads, expected, |_| governor.check().is_ok()),
        ];
        scenario.compare(threads, contenders);
    }
}

/// Times threads that call `check` with the keys 0 to 999 in turn. It must return `expected`.
fn checks<'a>(
    name: &'static str,
    threads: usize,
    expected: bool,
    check: impl Fn(u32) -> bool + Sync + 'a,
) -> Contender<'a> {
    Contender::new(name, move |operations| {
        let is_wrong = AtomicBool::new(false);
        let race = race(threads, SECOND / 50, |stop| {
            let mut done = 0;
            while !stop.load(Relaxed) {
                for key in 0..1_000 {
                    let passed = check(key);
                    if passed != expected {
                        is_wrong.store(true, Relaxed);
                    }
                }
                done += 1_000;
            }
            done
        });

        assert!(!is_wrong.into_inner(), "a check did not return {expected}");
        race.time_of(operations)
    })
}

/// Times one task that calls `acquire` in a loop.
fn acquires<'a>(
    name: &'static str,
    runtime: &'a Runtime,
    burst: u32,
    acquire: impl AsyncFn() + 'a,
) -> Contender<'a> {
    Contender::new(name, move |operations| {
        runtime.block_on(async {
            // Uses up what was saved since the previous measurement: the burst and the timer slack.
            for _ in 0..=2 * burst {
                acquire().await;
            }

            let start = Instant::now();
            for _ in 0..operations {
                acquire().await;
            }
            start.elapsed()
        })
    })
}

fn quota(limit: Limit) -> Quota {
    let burst = NonZeroU32::new(limit.burst).unwrap();
    Quota::with_period(limit.period / limit.tokens).unwrap().allow_burst(burst)
}

criterion_group! {
    name = all;
    config = settings();
    targets = passes, refused, keys, waits
}
criterion_main!(all);
