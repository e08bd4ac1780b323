//! Tests that `Retry::run` and `Retry::run_within` are cancel safe if the operation is.
//!
//! `cancel_anywhere` marks a call, and returns `None` if it was cancelled. `holds` reruns a test on
//! a paused clock, once for every point at which a marked call can be dropped. Each test repeats
//! its call until it completes.

use std::cell::Cell;
use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use retry::{Next, Policy, Retry};
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
const POLICY: Policy =
    Policy { max_retries: 3, initial_backoff: SECOND, max_backoff: SECOND, budget_percent: 10 };

/// A service whose first response is an error and whose second is a success. There is no third, so
/// a test panics if a cancelled call has lost the success.
struct Service {
    responses: Mutex<mpsc::Receiver<Result<u32, ()>>>,
    attempts: Cell<u32>,
}

impl Service {
    fn new() -> Self {
        let (sender, responses) = mpsc::channel(2);
        sender.try_send(Err(())).unwrap();
        sender.try_send(Ok(7)).unwrap();
        Self { responses: Mutex::new(responses), attempts: Cell::new(0) }
    }

    async fn call(&self) -> Result<u32, ()> {
        self.attempts.update(|count| count + 1);
        let mut responses = self.responses.lock().await;
        responses.recv().await.expect("the successful response was lost")
    }

    /// Checks that no retry is still running in the background.
    async fn assert_no_more_attempts(&self) {
        let attempts = self.attempts.get();
        sleep(MINUTE).await;
        assert_eq!(self.attempts.get(), attempts);
    }
}

fn classify<T, E>(result: &Result<T, E>) -> Next {
    if result.is_ok() { Next::Return } else { Next::RetryAfter(SECOND) }
}

#[test]
fn a_cancelled_run_starts_no_other_attempt_and_loses_no_success() {
    holds(async || {
        let retry = Retry::new(POLICY);
        let service = Service::new();

        let mut result = None;
        while result.is_none() {
            result = cancel_anywhere(retry.run(|| service.call(), classify)).await;
            service.assert_no_more_attempts().await;
        }
        assert_eq!(result, Some(Ok(7)));
    });
}

#[test]
fn a_cancelled_run_within_starts_no_other_attempt_and_loses_no_success() {
    holds(async || {
        let retry = Retry::new(POLICY);
        let service = Service::new();

        let mut result = None;
        while result.is_none() {
            result = cancel_anywhere(retry.run_within(MINUTE, || service.call(), classify)).await;
            service.assert_no_more_attempts().await;
        }
        assert_eq!(result, Some(Some(Ok(7))));
    });
}
