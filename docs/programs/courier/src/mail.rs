//! Sends a message as an email. A temporary error (4xx) is retried, and a permanent one (5xx) is not.

use std::time::Duration;

use lettre::message::{MultiPart, header::ContentType};
use lettre::transport::smtp;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};
use serde::Deserialize;

use crate::receiver::{Attempt, Outcome};

/// The SMTP codes for a login that is missing, too weak or wrong.
const LOGIN_FAILURES: [u16; 3] = [530, 534, 535];

pub(crate) type Relay = AsyncSmtpTransport<Tokio1Executor>;

/// The body of a message for a relay. An address may have a name, as in `Anna <anna@example.org>`.
#[derive(Deserialize)]
struct Email {
    from: String,
    to: String,
    subject: String,
    text: String,
    html: Option<String>,
}

pub(crate) async fn send(relay: &Relay, email: Message) -> Attempt {
    match relay.send(email).await {
        Ok(response) => Attempt::new(Outcome::Delivered, response.message().collect()),
        Err(error) => Attempt::from_error(classify(&error), &error),
    }
}

fn classify(error: &smtp::Error) -> Outcome {
    match error.status().map(u16::from) {
        // This is not the fault of the email, and affects all others too.
        Some(code) if LOGIN_FAILURES.contains(&code) => Outcome::Unreachable(Duration::ZERO),
        Some(500..) => Outcome::Rejected,
        Some(_) => Outcome::Retry(Duration::ZERO),
        // The relay lacks something that this email needs, such as non-ASCII addresses.
        None if error.is_client() => Outcome::Retry(Duration::ZERO),
        None => Outcome::Unreachable(Duration::ZERO),
    }
}

/// Builds an email from the JSON body of a message.
pub(crate) fn compose(id: &str, body: &str) -> anyhow::Result<Message> {
    let Email { from, to, subject, text, html } = serde_json::from_str(body)?;
    // The ID is the same in every attempt, so that mail programs can recognize a duplicate.
    let builder = Message::builder()
        .from(from.parse()?)
        .to(to.parse()?)
        .subject(subject)
        .message_id(Some(format!("<{id}@courier>")));
    Ok(match html {
        Some(html) => builder.multipart(MultiPart::alternative_plain_html(text, html))?,
        None => builder.header(ContentType::TEXT_PLAIN).body(text)?,
    })
}
