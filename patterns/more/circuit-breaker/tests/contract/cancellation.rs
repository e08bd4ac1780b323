//! Cancel safety of the circuit breaker's `call`.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` if it dropped the future, and otherwise `Some(output)`.
//!
//! The second argument of `call` decides whether the output counts as a failure.

use std::future::ready;
use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use circuit_breaker::{CallError, CircuitBreaker, Policy, State};
use tokio::sync::mpsc;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const COOLDOWN: Duration = Duration::from_secs(10);

/// Two failures open the circuit, unless a call has succeeded.
const POLICY: Policy = Policy {
    failure_percent: 100,
    window: Duration::MAX,
    min_calls: 2,
    call_timeout: COOLDOWN,
    cooldown: COOLDOWN,
};

/// Makes one call that counts as a failure.
async fn fail(breaker: &CircuitBreaker) {
    breaker.call(ready(()), |()| true).await.unwrap();
}

#[test]
fn a_cancelled_call_loses_no_output_of_a_cancel_safe_future() {
    holds(async || {
        let breaker = CircuitBreaker::new(POLICY);
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move { sender.send(7).await });

        let mut result = None;
        while result.is_none() {
            result = cancel_anywhere(breaker.call(receiver.recv(), |_| false)).await;
        }
        assert_eq!(result, Some(Ok(Some(7))));
    });
}

#[test]
fn a_cancelled_call_is_neither_a_success_nor_a_failure() {
    holds(async || {
        let breaker = CircuitBreaker::new(POLICY);
        fail(&breaker).await;

        let success = cancel_anywhere(breaker.call(sleep(SECOND), |()| false)).await;
        assert_eq!(breaker.state(), State::Closed, "a second failure was counted");

        // Only a success comes between the two failures.
        fail(&breaker).await;
        assert_eq!(breaker.state() == State::Closed, success.is_some());
    });
}

#[test]
fn a_cancelled_probe_is_followed_by_another_after_one_cooldown() {
    holds(async || {
        let breaker = CircuitBreaker::new(POLICY);
        fail(&breaker).await;
        fail(&breaker).await;
        sleep(COOLDOWN).await;

        let mut has_started = false;
        let probe = async {
            has_started = true;
            sleep(SECOND).await;
        };
        let result = cancel_anywhere(breaker.call(probe, |()| false)).await;

        // A probe that started and was then cancelled has used up this cooldown.
        if has_started && result.is_none() {
            assert_eq!(breaker.call(ready(()), |()| false).await, Err(CallError::Open));
            sleep(COOLDOWN).await;
        }
        assert_eq!(breaker.call(ready(()), |()| false).await, Ok(()));
        assert_eq!(breaker.state(), State::Closed);
    });
}
