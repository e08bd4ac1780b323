//! The configuration file. An error names its line, and never repeats a secret.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use reqwest::Url;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// A receiver's name becomes part of the name of a table, whose length is limited.
const MAX_NAME_BYTES: usize = 32;
const MAX_WORKERS: usize = 1_000;

/// The contents of the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Config {
    #[serde(default = "default_listen")]
    pub(crate) listen: String,
    /// The password for the page and for sending. If there is none, one is generated.
    pub(crate) token: Option<String>,
    pub(crate) queues: Location,
    #[serde(rename = "receiver")]
    pub(crate) receivers: Vec<ReceiverConfig>,
}

/// Where the queues are stored.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Location {
    /// A folder with one SQLite file for each receiver.
    Folder(PathBuf),
    /// The URL of a PostgreSQL database, with one table for each receiver.
    Postgres(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReceiverConfig {
    pub(crate) name: String,
    #[serde(deserialize_with = "http_url")]
    pub(crate) url: Url,
    /// The number of workers, and thus the most requests that the receiver gets at once.
    #[serde(default = "default_workers")]
    pub(crate) workers: usize,
    /// The maximum number of requests per second.
    pub(crate) limit: Option<NonZeroU32>,
    /// The number of waiting and failed messages at which new ones are refused.
    #[serde(default = "default_capacity")]
    pub(crate) capacity: u64,
    /// The number of failed attempts after which a message becomes a dead letter.
    #[serde(default = "default_max_attempts")]
    pub(crate) max_attempts: u32,
    /// The delay before the first retry. It doubles with every further one, up to an hour.
    #[serde(default = "default_retry_delay", deserialize_with = "seconds")]
    pub(crate) retry_delay: Duration,
    /// The time between two requests while the circuit is open.
    #[serde(default = "default_cooldown", deserialize_with = "seconds")]
    pub(crate) cooldown: Duration,
}

impl Config {
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        live_page::read_config(file, Self::validate)
    }

    fn validate(&self) -> anyhow::Result<()> {
        ensure!(!self.receivers.is_empty(), "there must be at least one receiver");
        let mut names = BTreeSet::new();
        for receiver in &self.receivers {
            receiver.validate()?;
            let is_new = names.insert(&receiver.name);
            ensure!(is_new, "two receivers are named {}", receiver.name);
        }
        Ok(())
    }
}

impl ReceiverConfig {
    fn validate(&self) -> anyhow::Result<()> {
        let name = &self.name;
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
        ensure!(
            (1..=MAX_NAME_BYTES).contains(&name.len()) && name.bytes().all(is_allowed),
            "{name:?}: a name must be 1 to {MAX_NAME_BYTES} lowercase letters, digits and underscores"
        );
        ensure!(
            (1..=MAX_WORKERS).contains(&self.workers),
            "{name}: `workers` must be between 1 and {MAX_WORKERS}"
        );
        ensure!(self.capacity > 0, "{name}: `capacity` must be at least 1");
        ensure!(self.max_attempts > 0, "{name}: `max_attempts` must be at least 1");
        Ok(())
    }
}

impl TryFrom<String> for Location {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.starts_with("postgres://") || text.starts_with("postgresql://") {
            return Ok(Self::Postgres(text));
        }
        // The folder becomes part of a URL, where these characters have a special meaning.
        if text.contains("://") || text.contains(['?', '%']) {
            return Err("`queues` must be a postgres:// URL, or a folder without ? and %");
        }
        Ok(Self::Folder(text.into()))
    }
}

fn http_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Url, D::Error> {
    match Url::parse(&String::deserialize(deserializer)?) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(url),
        Ok(_) => Err(D::Error::custom("a URL must start with http or https")),
        Err(error) => Err(D::Error::custom(format!("invalid URL: {error}"))),
    }
}

fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let seconds = f64::deserialize(deserializer)?;
    if !(0.01..=3_600.0).contains(&seconds) {
        return Err(D::Error::custom("a delay must be between 0.01 and 3600 seconds"));
    }
    Ok(Duration::from_secs_f64(seconds))
}

fn default_listen() -> String {
    "127.0.0.1:8090".to_owned()
}

fn default_workers() -> usize {
    16
}

fn default_capacity() -> u64 {
    100_000
}

/// With the default delay, these attempts are spread over about a day.
fn default_max_attempts() -> u32 {
    34
}

fn default_retry_delay() -> Duration {
    Duration::from_secs(5)
}

fn default_cooldown() -> Duration {
    Duration::from_secs(30)
}
