//! Sends a message as an HTTP request, signed according to Standard Webhooks.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use chrono::Utc;
use hmac::{Hmac, KeyInit as _, Mac as _};
use reqwest::{Client, Response, StatusCode, header};
use retry::Next;
use sha2::Sha256;
use tokio::time::timeout;

use crate::config::{ReceiverConfig, SigningKey};
use crate::receiver::{Attempt, Outcome};

const MAX_RETRY_AFTER: Duration = Duration::from_hours(24);
/// The number of characters of a response that are kept for the page.
const EXCERPT_LENGTH: usize = 300;
/// More is read than is kept, because whitespace is collapsed and a character may have several bytes.
const EXCERPT_READ_BYTES: usize = 16 * EXCERPT_LENGTH;
const EXCERPT_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn send(
    client: &Client,
    receiver: &ReceiverConfig,
    id: &str,
    body: &str,
) -> Attempt {
    let timestamp = Utc::now().timestamp();
    let mut request = client
        .post(receiver.url.clone())
        .header(header::CONTENT_TYPE, "application/json")
        .headers(receiver.headers.clone())
        .header("webhook-id", id)
        .header("webhook-timestamp", timestamp);
    if !receiver.keys.is_empty() {
        // The receiver accepts the request if it can verify any one of the signatures.
        let content = format!("{id}.{timestamp}.{body}");
        let signatures: Vec<_> = receiver.keys.iter().map(|key| sign(key, &content)).collect();
        request = request.header("webhook-signature", signatures.join(" "));
    }

    match request.body(body.to_owned()).send().await {
        Ok(response) => {
            let outcome = classify(&response);
            Attempt::new(outcome, excerpt(response).await)
        }
        // The URL may contain a secret.
        Err(error) => {
            Attempt::from_error(Outcome::Unreachable(Duration::ZERO), &error.without_url())
        }
    }
}

fn sign(SigningKey(key): &SigningKey, content: &str) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts any key length");
    mac.update(content.as_bytes());
    format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()))
}

fn classify(response: &Response) -> Outcome {
    let delay = match Next::from_header(response.headers().get(header::RETRY_AFTER)) {
        Next::RetryAfter(delay) => delay.min(MAX_RETRY_AFTER),
        _ => Duration::ZERO,
    };
    match response.status() {
        status if status.is_success() => Outcome::Delivered,
        StatusCode::GONE => Outcome::Rejected,
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => Outcome::Unreachable(delay),
        // Any other error, including 500, may be caused by this one message.
        _ => Outcome::Retry(delay),
    }
}

/// Returns the status and the start of the body, on one line.
async fn excerpt(mut response: Response) -> String {
    let status = response.status();
    let mut body = Vec::new();
    let read = async {
        while body.len() < EXCERPT_READ_BYTES
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend_from_slice(&chunk);
        }
    };
    // The status decides the outcome, so a slow body is not worth waiting for.
    let _ = timeout(EXCERPT_TIMEOUT, read).await;

    let body = String::from_utf8_lossy(&body).split_whitespace().collect::<Vec<_>>().join(" ");
    let text = if body.is_empty() { status.to_string() } else { format!("{status}: {body}") };
    text.chars().take(EXCERPT_LENGTH).collect()
}
