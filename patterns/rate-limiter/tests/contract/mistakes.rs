//! Well-known mistakes in rate limiters, most of them in one that is driven by a timer.
//!
//! Each test passes by showing the wrong behavior, and its comment says how to avoid it. A paused
//! clock jumps ahead whenever all tasks are waiting, so the times are exact.

use std::cell::Cell;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, advance, interval, sleep, sleep_until, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// A naive rate limiter: a task sends one token per timer tick, and callers receive them.
fn ticker(per_second: u32) -> mpsc::Receiver<()> {
    let mut ticks = interval(SECOND / per_second);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip); // Go's tickers do the same.
    let (sender, tokens) = mpsc::channel(per_second as usize);
    tokio::spawn(async move {
        loop {
            ticks.tick().await;
            let _ = sender.try_send(());
        }
    });
    tokens
}

/// A ticker should produce 1,000 tokens per second, but other work blocks the runtime for 10 ms at
/// a time.
///
/// The missed ticks are lost, and only 100 tokens arrive. Compute the tokens from the elapsed time.
#[tokio::test(start_paused = true)]
async fn a_ticker_loses_tokens_while_the_runtime_is_busy() {
    let tokens = ticker(1_000);
    for _ in 0..100 {
        yield_now().await;
        advance(SECOND / 100).await;
    }
    assert_eq!(tokens.len(), 100);
}

/// The limit is 100 calls per second, and the channel holds a whole second's worth of tokens.
///
/// After a pause, 100 saved tokens and 100 new ones are spent within one second, and the server
/// answers 429. Keep the burst plus the rate within the server's limit.
#[tokio::test(start_paused = true)]
async fn a_full_bucket_doubles_the_rate_after_a_pause() {
    let mut tokens = ticker(100);

    // The extra 5 ms make the measured second start between two ticks.
    sleep(Duration::from_millis(5_005)).await;

    let mut calls = 0;
    let call_forever = async {
        loop {
            tokens.recv().await;
            calls += 1;
        }
    };
    let _ = timeout(SECOND, call_forever).await;
    assert_eq!(calls, 200);
}

/// Sleeping once per token should take 10 ms for 1,000 tokens at 100,000 per second.
///
/// It takes a whole second, because tokio rounds every sleep up to a millisecond.
#[tokio::test(start_paused = true)]
async fn one_sleep_per_token_cannot_beat_the_timer_resolution() {
    let start = Instant::now();
    for _ in 0..1_000 {
        sleep(SECOND / 100_000).await;
    }
    assert_eq!(start.elapsed(), SECOND);
}

/// A rate of 0 causes a division by zero. Validate the arguments and say what is wrong.
#[tokio::test]
#[should_panic(expected = "divide by zero")]
async fn a_ticker_with_a_rate_of_zero_divides_by_zero() {
    ticker(0);
}

/// Above one token per nanosecond the interval rounds down to zero, which the timer rejects.
#[tokio::test]
#[should_panic(expected = "`period` must be non-zero")]
async fn a_ticker_with_a_huge_rate_has_an_interval_of_zero() {
    ticker(1_000_000_001);
}

/// The ticker's task ignores send errors, so it keeps running after the limiter is dropped.
#[tokio::test(start_paused = true)]
async fn a_ticker_leaks_its_task() {
    drop(ticker(1));
    sleep(SECOND * 3600).await;
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 1);
}

/// Each caller reserves the next token on arrival, and sleeps until that token is due.
///
/// After 100 callers have timed out, the next one waits 100 seconds although no call was made. Let
/// only the first waiter sleep, and take the token after waking up.
#[tokio::test(start_paused = true)]
async fn cancelled_callers_waste_their_reserved_tokens() {
    let next = Cell::new(Instant::now());
    let acquire = async || {
        let due = next.get();
        next.set(due + SECOND);
        sleep_until(due).await;
    };

    acquire().await;
    for _ in 0..100 {
        timeout(SECOND / 100, acquire()).await.unwrap_err();
    }

    let start = Instant::now();
    acquire().await;
    assert_eq!(start.elapsed(), SECOND * 100);
}
