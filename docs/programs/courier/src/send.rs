//! A receiver, and how it gets a message: signed as Standard Webhooks says, no faster than it wants, and seldom while it
//! seems dead.

use std::error::Error;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use chrono::Utc;
use circuit_breaker::{CircuitBreaker, Policy, State};
use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::Mutex;
use rate_limiter::RateLimiter;
use reqwest::{Client, Response, StatusCode, header};
use retry::Next;
use semaphore::Semaphore;
use sha2::Sha256;
use tokio::time::{Instant, timeout};

use crate::config::{self, Key};
use crate::mail;
use crate::store::Delivery;

/// So many failures in a row are no accident.
const FAILURES: u32 = 5;
/// So many requests go to a receiver at the same time.
const AT_ONCE: usize = 8;
/// For an answer.
const PATIENCE: Duration = Duration::from_secs(15);
/// So long a message waits here for its turn.
const TURN: Duration = Duration::from_secs(10);
/// So much of an answer is kept.
const SHOWN: usize = 300;

pub(crate) struct Receiver {
    pub(crate) config: config::Receiver,
    pub(crate) breaker: CircuitBreaker,
    limiter: Option<RateLimiter>,
    places: Semaphore,
    /// Until then it has asked to be left alone.
    free_from: Mutex<Instant>,
    client: Client,
    /// For mail.
    relay: Option<mail::Relay>,
}

pub(crate) struct Answer {
    pub(crate) verdict: Verdict,
    pub(crate) words: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Arrived,
    /// Not before this time is over.
    Again(Duration),
    /// The same, and the receiver seems to be dead.
    Down(Duration),
    /// No other try will do.
    Never,
}

impl Receiver {
    pub(crate) fn new(config: config::Receiver, client: Client) -> anyhow::Result<Self> {
        // `send` has its own timeout, which turns a hang into an answer that the page can show.
        let policy = Policy {
            failure_threshold: FAILURES,
            call_timeout: Duration::MAX,
            cooldown: config.rest(),
        };
        let limiter = config.limit.map(|it| RateLimiter::new(it, Duration::from_secs(1), it));
        let (places, free_from) = (Semaphore::new(AT_ONCE), Mutex::new(Instant::now()));
        let relay = match config.url.scheme() {
            "http" | "https" => None,
            _ => Some(mail::Relay::from_url(config.url.as_str())?.build()),
        };
        let breaker = CircuitBreaker::new(policy);
        Ok(Self { config, breaker, limiter, places, free_from, client, relay })
    }

    pub(crate) fn is_down(&self) -> bool {
        self.breaker.state() != State::Closed
    }

    /// An error says after how long to ask again: this was no try.
    pub(crate) async fn deliver(&self, delivery: &Delivery) -> Result<Answer, Duration> {
        let _place = timeout(TURN, self.places.acquire()).await.map_err(|_| Duration::ZERO)?;
        let pause = self.free_from.lock().saturating_duration_since(Instant::now());
        if !pause.is_zero() {
            return Err(pause);
        }
        if let Some(limiter) = &self.limiter {
            timeout(TURN, limiter.acquire()).await.map_err(|_| Duration::ZERO)?;
        }
        let is_down = |answer: &Answer| matches!(answer.verdict, Verdict::Down(_));
        let answer = self.breaker.call(self.send(delivery), is_down).await;
        // Not all at the same time, as only one may try.
        let answer = answer.map_err(|_| self.config.rest().mul_f64(0.5 + fastrand::f64() / 2.0))?;
        if let Verdict::Down(pause) = answer.verdict {
            // Requests overlap, so a late failure must not shorten another one's `Retry-After`.
            let mut free_from = self.free_from.lock();
            *free_from = free_from.max(Instant::now() + pause);
        }
        Ok(answer)
    }

    async fn send(&self, delivery: &Delivery) -> Answer {
        let Some(relay) = &self.relay else { return self.post(delivery).await };
        let sent = timeout(PATIENCE, mail::send(relay, delivery)).await;
        sent.unwrap_or_else(|_| Answer::down(format!("no answer within {PATIENCE:?}")))
    }

    async fn post(&self, delivery: &Delivery) -> Answer {
        let (id, at, config) = (&delivery.id, Utc::now().timestamp(), &self.config);
        let mut request = self.client.post(config.url.clone()).timeout(PATIENCE);
        request = request
            .header(header::CONTENT_TYPE, "application/json")
            .headers(config.headers.clone());
        request = request.header("webhook-id", id).header("webhook-timestamp", at);
        if !config.keys.is_empty() {
            request =
                request.header("webhook-signature", sign(&config.keys, id, at, &delivery.body));
        }
        match request.body(delivery.body.clone()).send().await {
            Ok(response) => judge(response).await,
            Err(error) if error.is_timeout() => {
                Answer::down(format!("no answer within {PATIENCE:?}"))
            }
            Err(error) => Answer::down(cause(&error.without_url())),
        }
    }
}

impl Answer {
    pub(crate) fn never(words: &str) -> Self {
        Self { verdict: Verdict::Never, words: words.to_owned() }
    }

    fn down(words: String) -> Self {
        Self { verdict: Verdict::Down(Duration::ZERO), words }
    }
}

async fn judge(mut response: Response) -> Answer {
    let status = response.status();
    let pause = match Next::from_header(response.headers().get(header::RETRY_AFTER)) {
        Next::RetryAfter(pause) => pause.min(Duration::from_hours(24)),
        _ => Duration::ZERO,
    };
    let verdict = match status {
        _ if status.is_success() => Verdict::Arrived,
        StatusCode::GONE => Verdict::Never,
        // Any other error, 500 too, may be this message's own.
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => Verdict::Down(pause),
        _ => Verdict::Again(pause),
    };
    let mut text = Vec::new();
    let read = async {
        while let Ok(Some(piece)) = response.chunk().await
            && text.len() < 16 * SHOWN
        {
            text.extend_from_slice(&piece);
        }
    };
    let _ = timeout(Duration::from_secs(1), read).await; // it has said what counts
    let text = String::from_utf8_lossy(&text);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let words = if text.is_empty() { status.to_string() } else { format!("{status}: {text}") };
    Answer { verdict, words: words.chars().take(SHOWN).collect() }
}

/// One signature for each key: the receiver looks for one that it can check.
fn sign(keys: &[Key], id: &str, at: i64, body: &str) -> String {
    let sign = |Key(key): &Key| {
        let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("any length will do");
        mac.update(format!("{id}.{at}.{body}").as_bytes());
        format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()))
    };
    keys.iter().map(sign).collect::<Vec<_>>().join(" ")
}

/// The innermost reason says most, such as "Connection refused".
pub(crate) fn cause(error: &dyn Error) -> String {
    let own = || error.to_string().split(" (os error").next().unwrap_or_default().to_owned();
    error.source().map_or_else(own, cause)
}

/// With a `rest` that is shorter than the request timeout, the breaker's probes can overlap.
#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use axum::Router;
    use axum::response::{IntoResponse, Response};
    use tokio::net::TcpListener;
    use tokio::sync::{mpsc, oneshot};
    use tokio::task::{JoinHandle, yield_now};

    use super::*;

    /// A receiver with an open circuit, whose requests the test answers by hand.
    struct DeadReceiver {
        receiver: Arc<Receiver>,
        requests: mpsc::Receiver<oneshot::Sender<Response>>,
    }

    struct Request {
        reply: oneshot::Sender<Response>,
        delivery: JoinHandle<()>,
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

            let config = format!("name = 'shop'\nurl = 'http://{address}'\nrest = 0.01");
            let client = Client::builder().no_proxy().build().unwrap();
            let receiver = Receiver::new(toml::from_str(&config).unwrap(), client).unwrap();
            let mut dead = Self { receiver: Arc::new(receiver), requests };
            for _ in 0..FAILURES {
                dead.request().await.answer(StatusCode::BAD_GATEWAY).await;
            }
            assert!(dead.receiver.is_down());
            dead
        }

        /// Tries to deliver a message until the breaker lets it through.
        async fn request(&mut self) -> Request {
            let receiver = Arc::clone(&self.receiver);
            let delivery = tokio::spawn(async move {
                while receiver.deliver(&Delivery::default()).await.is_err() {
                    yield_now().await;
                }
            });
            let reply = timeout(TURN, self.requests.recv()).await.expect("no request arrived");
            Request { reply: reply.unwrap(), delivery }
        }
    }

    impl Request {
        async fn answer(self, response: impl IntoResponse) {
            self.reply.send(response.into_response()).unwrap();
            self.delivery.await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_hanging_probe_neither_delays_nor_undoes_the_recovery() {
        let mut dead = DeadReceiver::new().await;
        let hanging = dead.request().await;
        dead.request().await.answer(StatusCode::OK).await;
        assert!(!dead.receiver.is_down());

        hanging.answer(StatusCode::BAD_GATEWAY).await;
        assert!(!dead.receiver.is_down());
    }

    #[tokio::test]
    async fn a_late_failure_does_not_cancel_retry_after() {
        let mut dead = DeadReceiver::new().await;
        let hanging = dead.request().await;
        let busy = (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "3600")]);
        dead.request().await.answer(busy).await;
        hanging.answer(StatusCode::BAD_GATEWAY).await;

        let pause = dead.receiver.deliver(&Delivery::default()).await.err();
        assert!(pause > Some(Duration::from_mins(59)), "the pause is {pause:?}");
    }
}
