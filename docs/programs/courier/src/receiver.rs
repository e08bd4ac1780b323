//! A receiver, and everything that limits the requests to it.
//!
//! A request needs a permit of the semaphore, waits for the rate limiter and for the end of any
//! `Retry-After`, and then goes through the circuit breaker.

use std::error::Error;
use std::time::Duration;

use circuit_breaker::{CircuitBreaker, Policy, State};
use parking_lot::Mutex;
use rate_limiter::RateLimiter;
use reqwest::Client;
use semaphore::{Permit, Semaphore};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::config::ReceiverConfig;
use crate::{mail, webhook};

/// The number of consecutive failures after which a receiver counts as down.
const FAILURE_THRESHOLD: u32 = 5;
const CONCURRENT_REQUESTS: usize = 8;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) struct Receiver {
    pub(crate) config: ReceiverConfig,
    transport: Transport,
    permits: Semaphore,
    limiter: Option<RateLimiter>,
    breaker: CircuitBreaker,
    /// The end of the longest `Retry-After` that applies to the whole receiver.
    paused_until: Mutex<Instant>,
    consecutive_failures: watch::Sender<u32>,
}

enum Transport {
    Webhook(Client),
    Mail(mail::Relay),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Health {
    Up,
    /// It responds, but only with errors. The circuit stays closed, because the messages may be to
    /// blame, and good ones must not wait behind them.
    Failing,
    /// The circuit is open.
    Unreachable,
}

/// The result of sending a message once.
pub(crate) struct Attempt {
    pub(crate) outcome: Outcome,
    /// The start of the response, or the error.
    pub(crate) response: String,
    pub(crate) duration: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Delivered,
    /// This message should be retried, after this delay at the earliest.
    Retry(Duration),
    /// The same, but the failure and the delay apply to all messages for the receiver.
    Unreachable(Duration),
    /// Retrying is pointless.
    Rejected,
}

impl Attempt {
    pub(crate) fn new(outcome: Outcome, response: String) -> Self {
        Self { outcome, response, duration: Duration::ZERO }
    }

    /// Describes an error by its innermost cause, such as "Connection refused".
    pub(crate) fn from_error(outcome: Outcome, mut error: &dyn Error) -> Self {
        while let Some(source) = error.source() {
            error = source;
        }
        let text = error.to_string();
        Self::new(outcome, text.split(" (os error").next().unwrap_or_default().to_owned())
    }
}

impl Receiver {
    pub(crate) fn new(config: ReceiverConfig, client: Client) -> anyhow::Result<Self> {
        let transport = match config.url.scheme() {
            "http" | "https" => Transport::Webhook(client),
            _ => Transport::Mail(mail::Relay::from_url(config.url.as_str())?.build()),
        };
        // A large burst would let twice the limit through in the second after a pause.
        let limiter = config
            .limit
            .map(|limit| RateLimiter::new(limit, Duration::from_secs(1), limit.div_ceil(100)));
        let breaker = CircuitBreaker::new(Policy {
            failure_threshold: FAILURE_THRESHOLD,
            // `with_timeout` is used instead, because it turns a hang into an attempt for the page.
            call_timeout: Duration::MAX,
            cooldown: Duration::from_secs_f64(config.cooldown),
        });
        Ok(Self {
            config,
            transport,
            permits: Semaphore::new(CONCURRENT_REQUESTS),
            limiter,
            breaker,
            paused_until: Mutex::new(Instant::now()),
            consecutive_failures: watch::Sender::new(0),
        })
    }

    pub(crate) fn health(&self) -> Health {
        if self.breaker.state() != State::Closed {
            Health::Unreachable
        } else if *self.consecutive_failures.borrow() >= FAILURE_THRESHOLD {
            Health::Failing
        } else {
            Health::Up
        }
    }

    /// Returns a channel that changes after every request.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u32> {
        self.consecutive_failures.subscribe()
    }

    /// Waits until the concurrency limit, the rate limit and `Retry-After` allow a request.
    #[expect(clippy::disallowed_methods, reason = "the receiver asked for this pause")]
    pub(crate) async fn wait_for_turn(&self) -> Permit {
        let permit = self.permits.acquire().await;
        loop {
            if let Some(limiter) = &self.limiter {
                limiter.acquire().await;
            }
            // This is checked last, because a pause may begin during any of the waits. After a
            // pause, the requests go through the limiter again, or they would all start at once.
            let paused_until = *self.paused_until.lock();
            if paused_until <= Instant::now() {
                return permit;
            }
            sleep_until(paused_until).await;
        }
    }

    /// Waits until the circuit closes, or until it may be time for another probe.
    pub(crate) async fn wait_for_circuit(&self) {
        // A random factor from 0.5 to 1 keeps the waiters from all waking at once.
        let jitter = 0.5 + fastrand::f64() / 2.0;
        let delay = Duration::from_secs_f64(self.config.cooldown * jitter);
        let mut circuit = self.breaker.subscribe();
        let _ = timeout(delay, circuit.wait_for(|state| *state == State::Closed)).await;
    }

    /// Sends a message, unless the circuit is open.
    pub(crate) async fn send(&self, _turn: Permit, id: &str, body: &str) -> Option<Attempt> {
        match &self.transport {
            Transport::Webhook(client) => {
                self.call(webhook::send(client, &self.config, id, body)).await
            }
            Transport::Mail(relay) => match mail::compose(id, body) {
                Ok(email) => self.call(mail::send(relay, email)).await,
                // The relay was not contacted, so this must not affect its health.
                Err(error) => {
                    Some(Attempt::new(Outcome::Rejected, format!("invalid email: {error}")))
                }
            },
        }
    }

    /// Makes a request unless the circuit is open, and updates the receiver's health.
    async fn call(&self, request: impl Future<Output = Attempt>) -> Option<Attempt> {
        let is_unreachable = |attempt: &Attempt| matches!(attempt.outcome, Outcome::Unreachable(_));
        let attempt = self.breaker.call(with_timeout(request), is_unreachable).await.ok()?;

        if let Outcome::Unreachable(pause) = attempt.outcome {
            // Requests overlap, so a late failure must not shorten another one's `Retry-After`.
            let mut paused_until = self.paused_until.lock();
            *paused_until = paused_until.max(Instant::now() + pause);
        }
        self.consecutive_failures.send_modify(|failures| {
            let is_delivered = attempt.outcome == Outcome::Delivered;
            *failures = if is_delivered { 0 } else { failures.saturating_add(1) };
        });
        Some(attempt)
    }
}

/// Runs a request with a timeout, and measures how long it takes.
async fn with_timeout(request: impl Future<Output = Attempt>) -> Attempt {
    let start = Instant::now();
    let attempt = timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(|_| {
        let response = format!("no response within {REQUEST_TIMEOUT:?}");
        Attempt::new(Outcome::Unreachable(Duration::ZERO), response)
    });
    Attempt { duration: start.elapsed(), ..attempt }
}

/// Tests of `Retry-After` and of probes, which are the requests that an open circuit lets through.
/// Probes overlap if the cooldown is shorter than the request timeout.
#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;

    use axum::Router;
    use axum::http::{StatusCode, header};
    use axum::response::{IntoResponse, Response};
    use tokio::net::TcpListener;
    use tokio::sync::{mpsc, oneshot};
    use tokio::task::JoinHandle;

    use super::*;

    /// A receiver with an open circuit, whose requests the test answers by hand.
    struct DeadReceiver {
        receiver: Arc<Receiver>,
        requests: mpsc::Receiver<oneshot::Sender<Response>>,
    }

    /// A request that has reached the server, and hangs until it is answered.
    struct Request {
        reply: oneshot::Sender<Response>,
        delivery: JoinHandle<Attempt>,
    }

    impl DeadReceiver {
        async fn new() -> Self {
            let (arrived, requests) = mpsc::channel(1);
            let app = Router::new().fallback(async move || {
                let (reply, response) = oneshot::channel::<Response>();
                arrived.send(reply).await.unwrap();
                response.await.unwrap()
            });
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            tokio::spawn(async { axum::serve(listener, app).await });

            let receiver = new_receiver(&format!("url = 'http://{address}'\ncooldown = 0.01"));
            let mut dead = Self { receiver: Arc::new(receiver), requests };
            for _ in 0..FAILURE_THRESHOLD {
                dead.request().await.answer(StatusCode::BAD_GATEWAY).await;
            }
            assert_eq!(dead.receiver.health(), Health::Unreachable);
            dead
        }

        /// Tries to deliver a message until the breaker lets it through.
        async fn request(&mut self) -> Request {
            let receiver = Arc::clone(&self.receiver);
            let delivery = tokio::spawn(async move { attempt(&receiver, "1").await });
            let reply = timeout(REQUEST_TIMEOUT, self.requests.recv()).await;
            Request { reply: reply.expect("no request arrived").unwrap(), delivery }
        }
    }

    impl Request {
        async fn answer(self, response: impl IntoResponse) {
            self.reply.send(response.into_response()).unwrap();
            self.delivery.await.unwrap();
        }
    }

    fn new_receiver(settings: &str) -> Receiver {
        let config = toml::from_str(&format!("name = 'shop'\n{settings}")).unwrap();
        Receiver::new(config, Client::builder().no_proxy().build().unwrap()).unwrap()
    }

    /// Makes one attempt, as soon as the receiver allows it.
    async fn attempt(receiver: &Receiver, body: &str) -> Attempt {
        loop {
            let turn = receiver.wait_for_turn().await;
            if let Some(attempt) = receiver.send(turn, "id", body).await {
                return attempt;
            }
            receiver.wait_for_circuit().await;
        }
    }

    #[tokio::test]
    async fn a_hanging_probe_neither_delays_nor_undoes_the_recovery() {
        let mut dead = DeadReceiver::new().await;
        let hanging = dead.request().await;

        dead.request().await.answer(StatusCode::OK).await;
        assert_eq!(dead.receiver.health(), Health::Up);

        hanging.answer(StatusCode::BAD_GATEWAY).await;
        assert_eq!(dead.receiver.health(), Health::Up);
    }

    #[tokio::test]
    async fn a_late_failure_does_not_cancel_retry_after() {
        let mut dead = DeadReceiver::new().await;
        let hanging = dead.request().await;
        let wait_an_hour = (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "3600")]);
        dead.request().await.answer(wait_an_hour).await;

        hanging.answer(StatusCode::BAD_GATEWAY).await;

        tokio::time::pause();
        let within_the_hour = timeout(Duration::from_mins(58), dead.receiver.wait_for_turn()).await;
        assert!(within_the_hour.is_err());
        let after_the_hour = timeout(Duration::from_mins(3), dead.receiver.wait_for_turn()).await;
        assert!(after_the_hour.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn retry_after_applies_to_a_request_that_waits_for_the_rate_limiter() {
        let receiver = new_receiver("url = 'http://shop.example.org'\nlimit = 1");
        let _first = receiver.wait_for_turn().await;
        let mut second = pin!(receiver.wait_for_turn());
        assert!(timeout(Duration::from_millis(100), &mut second).await.is_err());

        *receiver.paused_until.lock() = Instant::now() + Duration::from_hours(1);

        assert!(timeout(Duration::from_mins(58), &mut second).await.is_err());
        assert!(timeout(Duration::from_mins(3), &mut second).await.is_ok());
    }

    #[tokio::test]
    async fn an_invalid_email_does_not_close_the_circuit_of_a_dead_relay() {
        // Nothing listens on port 1.
        let receiver = new_receiver("url = 'smtp://127.0.0.1:1'\ncooldown = 0.01");
        let email =
            r#"{"from": "a@example.org", "to": "b@example.org", "subject": "", "text": ""}"#;
        for _ in 0..FAILURE_THRESHOLD {
            attempt(&receiver, email).await;
        }
        assert_eq!(receiver.health(), Health::Unreachable);

        let invalid = attempt(&receiver, "{}").await;
        assert!(invalid.outcome == Outcome::Rejected, "{}", invalid.response);
        assert_eq!(receiver.health(), Health::Unreachable);
    }
}
