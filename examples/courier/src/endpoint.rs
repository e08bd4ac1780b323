//! A receiver's URL, and everything that limits the requests to it. Its workers share this.
//!
//! A request waits for the rate limiter and for the end of any `Retry-After`, and then goes through
//! the circuit breaker.

use std::error::Error;
use std::time::{Duration, SystemTime};

use circuit_breaker::{CallError, CircuitBreaker, Policy, State};
use parking_lot::Mutex;
use rate_limiter::{Rate, RateLimiter};
use reqwest::{Client, StatusCode, Url, header, redirect};
use retry::parse_retry_after;
use tokio::time::{Instant, sleep_until, timeout};

use crate::config::ReceiverConfig;
use crate::message::Message;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_RETRY_AFTER: Duration = Duration::from_hours(1);

pub(crate) struct Endpoint {
    client: Client,
    url: Url,
    limiter: Option<RateLimiter>,
    breaker: CircuitBreaker,
    cooldown: Duration,
    /// The end of the longest pause that the receiver has asked for with `Retry-After`.
    paused_until: Mutex<Instant>,
}

/// The result of sending a message once.
#[derive(Clone)]
pub(crate) struct Attempt {
    pub(crate) outcome: Outcome,
    /// The status, or why there was no response.
    pub(crate) response: String,
    pub(crate) started_at: SystemTime,
    pub(crate) duration: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Delivered,
    /// The receiver responded with an error that this one message may have caused. The circuit
    /// breaker counts it as a success, or a few bad messages would stop the good ones.
    Rejected,
    /// The receiver is down or overloaded, so other messages would fail too.
    Unavailable,
}

impl Endpoint {
    pub(crate) fn new(config: &ReceiverConfig) -> reqwest::Result<Self> {
        // A redirect could point a request at the internal network.
        let client =
            Client::builder().user_agent("courier").redirect(redirect::Policy::none()).build()?;
        // A large burst would let twice the limit through in the second after a pause.
        let limiter = config.limit.map(|limit| {
            let burst = limit.get().div_ceil(100);
            RateLimiter::new(Rate::per_second(limit.get()).with_burst(burst))
        });
        let workers = u32::try_from(config.workers).expect("the configuration was validated");
        // One hiccup can fail the requests of all workers, and those must be less than half.
        let min_calls = (2 * workers + 1).max(10);
        let breaker = CircuitBreaker::new(Policy {
            failure_percent: 50,
            // Just long enough for `min_calls` requests that hang. In a longer window, the earlier
            // successes of a busy receiver would hide an outage for longer.
            window: REQUEST_TIMEOUT * min_calls.div_ceil(workers),
            min_calls,
            call_timeout: REQUEST_TIMEOUT,
            cooldown: config.cooldown,
        });
        Ok(Self {
            client,
            url: config.url.clone(),
            limiter,
            breaker,
            cooldown: config.cooldown,
            paused_until: Mutex::new(Instant::now()),
        })
    }

    /// Returns whether the circuit breaker is holding requests back.
    pub(crate) fn is_down(&self) -> bool {
        self.breaker.state() != State::Closed
    }

    /// Returns whether the receiver has asked for a pause that is not over yet.
    pub(crate) fn is_paused(&self) -> bool {
        Instant::now() < *self.paused_until.lock()
    }

    /// Waits until the rate limit and `Retry-After` allow a request.
    #[expect(clippy::disallowed_methods, reason = "the receiver asked for this pause")]
    pub(crate) async fn wait_for_turn(&self) {
        loop {
            if let Some(limiter) = &self.limiter {
                limiter.acquire().await;
            }
            // This is checked last, because a pause may begin while a worker waits for the limiter.
            // After a pause, the workers go through the limiter again, or all would start at once.
            let paused_until = *self.paused_until.lock();
            if paused_until <= Instant::now() {
                return;
            }
            sleep_until(paused_until).await;
        }
    }

    /// Waits until the circuit closes, or until it may be time for another probe.
    pub(crate) async fn wait_for_circuit(&self) {
        // A random factor from 0.5 to 1 keeps the workers from all waking at once.
        let delay = self.cooldown.mul_f64(0.5 + fastrand::f64() / 2.0);
        let mut circuit = self.breaker.subscribe();
        let _ = timeout(delay, circuit.wait_for(|state| *state == State::Closed)).await;
    }

    /// Sends a message once. Returns `None`, and sends nothing, if the circuit is open.
    pub(crate) async fn try_send(&self, message: &Message) -> Option<Attempt> {
        let started_at = SystemTime::now();
        let start = Instant::now();
        let is_failure = |(outcome, _): &(Outcome, String)| *outcome == Outcome::Unavailable;
        let (outcome, response) = match self.breaker.call(self.post(message), is_failure).await {
            Ok(result) => result,
            Err(CallError::TimedOut) => (Outcome::Unavailable, "no response in time".to_owned()),
            Err(CallError::Open) => return None,
        };
        Some(Attempt { outcome, response, started_at, duration: start.elapsed() })
    }

    /// Makes the request, and returns its outcome with a description.
    async fn post(&self, message: &Message) -> (Outcome, String) {
        let request = self
            .client
            .post(self.url.clone())
            .header(header::CONTENT_TYPE, "application/json")
            .header("webhook-id", &message.id)
            .body(message.body.clone());
        let response = match request.send().await {
            Ok(response) => response,
            // The URL may contain a secret.
            Err(error) => return (Outcome::Unavailable, root_cause(&error.without_url())),
        };

        let outcome = classify(response.status());
        let retry_after = response.headers().get(header::RETRY_AFTER).and_then(parse_retry_after);
        if let (Outcome::Unavailable, Some(delay)) = (outcome, retry_after) {
            self.pause(delay);
        }
        (outcome, response.status().to_string())
    }

    /// Holds back the requests of all workers for `delay`.
    fn pause(&self, delay: Duration) {
        let end = Instant::now() + delay.min(MAX_RETRY_AFTER);
        // Requests overlap, so a late response must not shorten the pause that another asked for.
        let mut paused_until = self.paused_until.lock();
        *paused_until = paused_until.max(end);
    }
}

fn classify(status: StatusCode) -> Outcome {
    match status {
        status if status.is_success() => Outcome::Delivered,
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => Outcome::Unavailable,
        _ => Outcome::Rejected,
    }
}

/// Describes an error by its innermost cause, such as "Connection refused".
fn root_cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

/// These tests need a paused clock, which the tests of the whole program cannot have.
#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;

    use tokio::task::JoinSet;
    use tokio::time::advance;

    use super::*;

    fn one_request_per_second() -> Endpoint {
        let config = "name = 'shop'\nurl = 'http://shop.example.org'\nlimit = 1";
        Endpoint::new(&toml::from_str(config).unwrap()).unwrap()
    }

    fn with_workers(workers: usize) -> Endpoint {
        let config = format!("name = 'shop'\nurl = 'http://shop.example.org'\nworkers = {workers}");
        Endpoint::new(&toml::from_str(&config).unwrap()).unwrap()
    }

    /// Makes requests that succeed or fail at once, at a rate of 100 per second.
    async fn respond(endpoint: &Endpoint, requests: usize, fails: bool) {
        for _ in 0..requests {
            advance(Duration::from_millis(10)).await;
            let _ = endpoint.breaker.call(ready(()), |()| fails).await;
        }
    }

    /// Makes one request for each worker at the same time, and lets them all time out.
    async fn hang(endpoint: &Endpoint, workers: usize) {
        let mut requests = JoinSet::new();
        for _ in 0..workers {
            let breaker = endpoint.breaker.clone();
            requests.spawn(async move { breaker.call(pending(), |()| false).await });
        }
        requests.join_all().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_receiver_that_refuses_requests_is_down_within_23_seconds() {
        let endpoint = with_workers(16);
        respond(&endpoint, 300 * 100, false).await;
        respond(&endpoint, 23 * 100, true).await;
        assert!(endpoint.is_down());
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_receiver_that_hangs_is_down_after_one_window() {
        for (workers, seconds) in [(1, 150), (2, 75), (3, 60), (16, 45), (1000, 45)] {
            let endpoint = with_workers(workers);
            respond(&endpoint, 60 * 100, false).await;
            for _ in 0..seconds / REQUEST_TIMEOUT.as_secs() {
                hang(&endpoint, workers).await;
            }
            assert!(endpoint.is_down(), "{workers} workers");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_hiccup_that_fails_the_requests_of_all_workers_does_not_open_the_circuit() {
        for workers in [1, 5, 16, 1000] {
            let endpoint = with_workers(workers);
            hang(&endpoint, workers).await;
            respond(&endpoint, 2 * workers, false).await;
            assert!(!endpoint.is_down(), "{workers} workers");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_response_does_not_shorten_a_pause() {
        let endpoint = one_request_per_second();
        endpoint.pause(Duration::from_hours(1));
        endpoint.pause(Duration::from_secs(1));

        assert!(timeout(Duration::from_mins(58), endpoint.wait_for_turn()).await.is_err());
        assert!(timeout(Duration::from_mins(3), endpoint.wait_for_turn()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_applies_to_a_worker_that_already_waits_for_the_rate_limiter() {
        let endpoint = one_request_per_second();
        endpoint.wait_for_turn().await;
        let mut second = pin!(endpoint.wait_for_turn());
        assert!(timeout(Duration::from_millis(100), &mut second).await.is_err());

        endpoint.pause(Duration::from_hours(1));

        assert!(timeout(Duration::from_mins(58), &mut second).await.is_err());
        assert!(timeout(Duration::from_mins(3), &mut second).await.is_ok());
    }
}
