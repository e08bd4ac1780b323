//! Well-known mistakes with fan-out. Each test passes by showing the damage, on a paused clock.
//!
//! Mistakes that need a particular thread schedule are in `tests/schedules/mistakes.rs`.

use std::cell::Cell;
use std::time::Duration;

use fan_out::fan_out;
use futures_util::{StreamExt, stream};
use shutdown::Shutdown;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::sleep_seconds;

const HOUR: Duration = Duration::from_hours(1);

/// A request to a server that allows one connection at a time.
async fn request(connections: &Semaphore, page: u64) -> u64 {
    let _connection = connections.acquire().await.unwrap();
    sleep_seconds(1).await;
    page
}

/// The body of a loop over `buffer_unordered` makes a request too.
///
/// The connection has been handed to a future in the buffer, which nothing polls until the body has
/// finished. Make the second request in the work, as `FanOut` forces you to.
#[tokio::test(start_paused = true)]
async fn awaiting_between_two_results_deadlocks() {
    let connections = Semaphore::new(1);
    let mut pages = stream::iter(0..3).map(|page| request(&connections, page)).buffer_unordered(2);
    let all = async {
        while let Some(page) = pages.next().await {
            request(&connections, page).await;
        }
    };
    assert!(timeout(HOUR, all).await.is_err());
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
