//! The services that alerts are sent to, and the format that each expects.

use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::config::origin;
use crate::problem;

/// This is long because a timeout causes a retry, so a slow receiver would get the message twice.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(2);
/// Discord rejects more than 2,000 characters.
const MAX_CHARACTERS: usize = 1_900;

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Receiver {
    service: Service,
    url: Url,
}

#[derive(Clone, Copy, Debug)]
enum Service {
    Ntfy,
    Slack,
    Discord,
    Webhook,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    Down,
    Up,
    Removed,
    Certificate,
    Test,
}

/// One or more alerts. A webhook receives this as JSON.
#[derive(Debug, Serialize)]
pub(crate) struct Message {
    pub(crate) state: State,
    pub(crate) sites: Vec<String>,
    pub(crate) text: String,
    /// The time of the first alert, in milliseconds since 1970.
    pub(crate) at: i64,
}

#[derive(Debug)]
pub(crate) struct Failure {
    /// The receiver works but refused the message, so the next one may fare better.
    pub(crate) is_rejection: bool,
    pub(crate) reason: String,
}

impl TryFrom<String> for Receiver {
    type Error = String;

    /// The service is recognized by its host, or by a prefix as in `ntfy+https://`.
    fn try_from(text: String) -> Result<Self, String> {
        let (named, address) = match text.split_once('+') {
            Some(("ntfy", address)) => (Some(Service::Ntfy), address),
            Some(("slack", address)) => (Some(Service::Slack), address),
            Some(("discord", address)) => (Some(Service::Discord), address),
            _ => (None, text.as_str()),
        };
        let url = Url::parse(address).map_err(|error| format!("invalid URL: {error}"))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err("a receiver needs an http:// or https:// URL".to_owned());
        }
        let service = named.unwrap_or(match url.host_str() {
            Some("ntfy.sh") => Service::Ntfy,
            Some("hooks.slack.com") => Service::Slack,
            Some("discord.com") => Service::Discord,
            _ => Service::Webhook,
        });
        Ok(Self { service, url })
    }
}

impl Receiver {
    /// Returns a number that identifies the receiver without revealing its URL.
    pub(crate) fn id(&self) -> u32 {
        crc32fast::hash(self.url.as_str().as_bytes())
    }

    pub(crate) fn origin(&self) -> String {
        origin(&self.url)
    }

    pub(crate) async fn send(&self, client: &Client, message: &Message) -> Result<(), Failure> {
        let response = self.request(client, message).send().await;
        let status = match response {
            Ok(response) => response.status(),
            Err(error) => {
                return Err(Failure { is_rejection: false, reason: problem::describe(&error) });
            }
        };
        if status.is_success() {
            return Ok(());
        }
        let is_busy = matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
        let is_rejection = !is_busy && !status.is_server_error();
        Err(Failure { is_rejection, reason: problem::status(status) })
    }

    fn request(&self, client: &Client, message: &Message) -> RequestBuilder {
        let request = client.post(self.url.clone()).timeout(RESPONSE_TIMEOUT);
        let text: String = message.text.chars().take(MAX_CHARACTERS).collect();
        let body = match self.service {
            Service::Ntfy => {
                let tag = if message.state == State::Up { "white_check_mark" } else { "warning" };
                return request.header("tags", tag).header("priority", "high").body(text);
            }
            Service::Slack => {
                let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                json!({ "text": text })
            }
            Service::Discord => json!({ "content": text, "allowed_mentions": { "parse": [] } }),
            Service::Webhook => json!(message),
        };
        request.header(CONTENT_TYPE, "application/json").body(body.to_string())
    }
}
