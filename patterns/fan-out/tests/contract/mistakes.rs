//! Well-known mistakes with fan-out. Each test passes by showing the damage, on a paused clock.
//!
//! Mistakes that need a particular thread schedule are in `tests/schedules/mistakes.rs`.

use std::cell::Cell;

use fan_out::{FanOut, fan_out};
use shutdown::Shutdown;
use tokio::time::Instant;

use crate::sleep_seconds;

/// The consumer of a `FanOut` spends ten seconds on the first result.
///
/// As with `buffer_unordered`, the other futures are not polled in the meantime, so a request that
/// needs two seconds takes eleven. Consume the results promptly, or run the work in worker tasks.
#[tokio::test(start_paused = true)]
async fn a_slow_consumer_stalls_the_work() {
    let mut durations = FanOut::new([1, 2], 2, async |seconds| {
        let start = Instant::now();
        sleep_seconds(seconds).await;
        start.elapsed()
    });

    durations.next().await;
    sleep_seconds(10).await;

    let duration = durations.next().await.unwrap();
    assert_eq!(duration.as_secs(), 11);
}

/// A fan-out is wrapped in `shutdown.run`, which drops it when it is time to stop.
///
/// The results of the finished items are dropped with it. Use `until(shutdown.stopped())` instead.
#[tokio::test(start_paused = true)]
async fn cancelling_a_fan_out_discards_its_results() {
    let shutdown = Shutdown::new();
    shutdown.stop_on(sleep_seconds(21));

    let finished = Cell::new(0);
    let work = async |_| {
        sleep_seconds(2).await;
        finished.update(|count| count + 1);
    };
    let results = shutdown.run(fan_out(0..100, 1, work)).await;

    assert_eq!(finished.get(), 10);
    assert_eq!(results, None);
}
