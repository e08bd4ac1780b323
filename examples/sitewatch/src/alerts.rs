//! Tells a webhook which sites are down.
//!
//! A message holds the whole current state, not one change, so only the latest one matters. That is
//! why a `watch` channel, which keeps one value, can take the place of a queue. Nothing piles up
//! while the webhook is slow, and a repeated message does no harm. Nothing has to be stored either:
//! the state is sent at every start, which makes up for a message that a crash has prevented.

use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use serde_json::json;
use shutdown::Shutdown;
use tokio::sync::watch;

use crate::probe;

const SEND_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Webhook {
    client: Client,
    url: Url,
}

impl Webhook {
    pub(crate) fn new(url: Url) -> reqwest::Result<Self> {
        // Following a redirect could turn the POST into a GET, which succeeds without the message.
        let client = Client::builder().redirect(Policy::none()).timeout(SEND_TIMEOUT).build()?;
        Ok(Self { client, url })
    }

    /// Sends the current state, and then each newer one, until shutdown.
    pub(crate) async fn run(self, down: watch::Receiver<Vec<String>>, shutdown: Shutdown) {
        shutdown.run(self.follow(down)).await;
    }

    /// Sends one message at a time, so a message starts only after the previous attempt has ended.
    async fn follow(&self, mut down: watch::Receiver<Vec<String>>) {
        loop {
            // This marks the value as seen, so `changed` reports any change during the request.
            let sites = down.borrow_and_update().clone();
            if let Err(problem) = self.send(&sites).await {
                tracing::warn!("cannot send an alert: {problem}");
                #[expect(clippy::disallowed_methods, reason = "a webhook does not say it is back")]
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            let Ok(()) = down.changed().await else { return };
        }
    }

    async fn send(&self, down: &[String]) -> Result<(), String> {
        let text = match down {
            [] => "No site is down".to_owned(),
            [site] => format!("{site} is down"),
            _ => format!("{} sites are down", down.len()),
        };
        let body = json!({ "text": text, "down": down }).to_string();
        let request = self.client.post(self.url.clone()).header(CONTENT_TYPE, "application/json");
        let response = request.body(body).send().await.map_err(|error| probe::describe(&error))?;
        let status = response.status();
        if status.is_success() { Ok(()) } else { Err(format!("HTTP {status}")) }
    }
}
