//! `tokio::time` with the [clock](super::clock) of the models, which here moves by itself: up to the
//! next moment that somebody sleeps until, once all others have had a turn.
//!
//! At the root of a test, for a file that says `tokio::time`:
//!
//! ```
//! extern crate self as tokio;
//! use interleave::models::time;
//! # use std::time::Duration;
//! # fn main() {
//! # interleave::holds(1, || {
//! #     shuttle::future::block_on(async {
//! #         let start = tokio::time::Instant::now();
//! #         tokio::time::sleep(Duration::from_secs(1)).await;
//! #         assert_eq!(start.elapsed(), Duration::from_secs(1));
//! #     })
//! # });
//! # }
//! ```

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::task::{Poll, Waker};

pub use std::time::Duration;

use shuttle::future::yield_now;

pub use super::clock::Instant;
use super::clock::advance_towards;

/// Waits until then, or for ever if time does not go so far.
pub async fn sleep_until(deadline: Instant) {
    if deadline >= Instant::NEVER {
        return pending().await;
    }
    let mut is_due = deadline.is_due_or(Waker::noop().clone()); // it looks by itself
    while !is_due {
        yield_now().await;
        advance_towards(deadline);
        is_due = deadline <= Instant::now();
    }
}

/// Waits for so long.
pub async fn sleep(time: Duration) {
    sleep_until(Instant::now() + time).await;
}

/// Waits for the future until then.
///
/// # Errors
///
/// When the time was up first.
pub async fn timeout_at<F: Future>(
    deadline: Instant,
    future: F,
) -> Result<F::Output, error::Elapsed> {
    let (mut future, mut limit) = (pin!(future), pin!(sleep_until(deadline)));
    poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Ok(output)),
        Poll::Pending => limit.as_mut().poll(context).map(|()| Err(error::Elapsed(()))),
    })
    .await
}

/// Waits for the future for so long.
///
/// # Errors
///
/// When the time was up first.
pub async fn timeout<F: Future>(time: Duration, future: F) -> Result<F::Output, error::Elapsed> {
    timeout_at(Instant::now() + time, future).await
}

/// As `tokio::time::error`.
pub mod error {
    /// The time was up.
    #[derive(Debug, PartialEq, Eq)]
    pub struct Elapsed(pub(super) ());
}
