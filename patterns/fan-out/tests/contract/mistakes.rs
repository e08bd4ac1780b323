//! A well-known mistake with fan-out. The test passes by showing the damage, on a paused clock.
//!
//! Mistakes that need a particular thread schedule are in `tests/schedules/mistakes.rs`.

use fan_out::joined::as_completed;
use futures_util::StreamExt;
use tokio::time::Instant;

use crate::sleep_seconds;

/// The consumer of `joined::as_completed` spends ten seconds on the first result.
///
/// As with `buffer_unordered`, the other futures are not polled in the meantime, so a request that
/// needs two seconds takes eleven. Consume the results promptly, or run the work in worker tasks.
#[tokio::test(start_paused = true)]
async fn a_slow_consumer_stalls_the_work() {
    let mut durations = as_completed([1, 2], 2, async |seconds| {
        let start = Instant::now();
        sleep_seconds(seconds).await;
        start.elapsed()
    });

    durations.next().await;
    sleep_seconds(10).await;

    let (_, duration) = durations.next().await.unwrap();
    assert_eq!(duration.unwrap().as_secs(), 11);
}
