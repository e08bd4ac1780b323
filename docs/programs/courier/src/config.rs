//! The configuration file. An error names its line, and never repeats a secret.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::ensure;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use live_page::{headers, read_config};
use reqwest::Url;
use reqwest::header::HeaderMap;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::{alerts, store};

/// The schedule of Standard Webhooks: 5 s, 5 and 30 min, and 2, 5, 10, 14, 20 and 24 h.
pub(crate) const DEFAULT_RETRY_DELAYS: [f64; 9] =
    [5., 300., 1_800., 7_200., 18_000., 36_000., 50_400., 72_000., 86_400.];

/// The contents of the file. `help.txt` describes all settings.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) listen: String,
    pub(crate) store: String,
    pub(crate) token: Option<String>,
    /// The number of days to keep finished messages and idempotency keys.
    pub(crate) keep: u32,
    pub(crate) rabbit: Option<RabbitConfig>,
    pub(crate) kafka: Option<KafkaConfig>,
    #[serde(rename = "receiver")]
    pub(crate) receivers: Vec<ReceiverConfig>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RabbitConfig {
    pub(crate) url: String,
    pub(crate) queue: String,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KafkaConfig {
    pub(crate) url: String,
    pub(crate) topic: String,
    pub(crate) group: String,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReceiverConfig {
    pub(crate) name: String,
    /// The receiver takes over the messages that wait for a receiver of this name.
    pub(crate) former_name: Option<String>,
    #[serde(deserialize_with = "url")]
    pub(crate) url: Url,
    #[serde(default)]
    topics: Vec<String>,
    #[serde(default)]
    pub(crate) keys: Vec<SigningKey>,
    #[serde(default, deserialize_with = "headers")]
    pub(crate) headers: HeaderMap,
    /// The maximum number of messages per second.
    pub(crate) limit: Option<u32>,
    /// The seconds before each retry.
    #[serde(default = "default_retry_delays")]
    pub(crate) retry_delays: Vec<f64>,
    /// The seconds between attempts while the receiver does not answer.
    #[serde(default = "default_cooldown")]
    pub(crate) cooldown: f64,
}

/// A key in the format of Standard Webhooks: `whsec_`, followed by its bytes in base64.
#[derive(Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct SigningKey(pub(crate) Vec<u8>);

impl Default for Config {
    fn default() -> Self {
        Self {
            listen: "127.0.0.1:8090".to_owned(),
            store: "courier.db".to_owned(),
            token: None,
            keep: 30,
            rabbit: None,
            kafka: None,
            receivers: Vec::new(),
        }
    }
}

impl Config {
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        read_config(file, Self::validate)
    }

    fn validate(&self) -> anyhow::Result<()> {
        ensure!(
            store::is_postgres(&self.store) || !self.store.contains("://"),
            "`store` must be a file name, or a URL that starts with postgres://"
        );
        ensure!(self.keep > 0, "`keep` must be at least 1 day");
        if let Some(rabbit) = &self.rabbit {
            // The client is built without TLS, and would connect to an `amqps` URL in plain text.
            let is_amqp = |url: Url| url.scheme() == "amqp" && url.has_host();
            ensure!(
                Url::parse(&rabbit.url).is_ok_and(is_amqp),
                "`rabbit` needs a URL such as amqp://host:5672; TLS is not supported"
            );
        }
        if let Some(kafka) = &self.kafka {
            kafka.validate()?;
        }

        let mut names = BTreeSet::new();
        for receiver in &self.receivers {
            for name in [&receiver.name].into_iter().chain(&receiver.former_name) {
                ensure!(
                    (1..=100).contains(&name.len()) && !name.contains(char::is_control),
                    "a receiver's name must have 1 to 100 bytes and no control characters"
                );
                let is_new = names.insert(name);
                ensure!(is_new, "two receivers are named {name}");
            }
            receiver.validate()?;
        }
        Ok(())
    }
}

impl KafkaConfig {
    /// Returns the brokers to contact first, as in `one:9092,two:9092`.
    ///
    /// The result is empty for a URL with another scheme, which `validate` rejects.
    pub(crate) fn brokers(&self) -> &str {
        self.url.strip_prefix("kafka://").unwrap_or_default()
    }

    fn validate(&self) -> anyhow::Result<()> {
        ensure!(
            !self.brokers().is_empty() && !self.brokers().contains(['@', '/', '?']),
            "`kafka` needs a URL such as kafka://one:9092,two:9092; TLS and SASL are not supported"
        );
        ensure!(
            !self.topic.is_empty() && !self.group.is_empty(),
            "`kafka` needs a `topic` and a `group` that are not empty"
        );
        if cfg!(not(feature = "kafka")) {
            anyhow::bail!("this courier was built without Kafka: build it with `--features kafka`");
        }
        Ok(())
    }
}

impl ReceiverConfig {
    /// Returns whether messages with this topic go to this receiver.
    ///
    /// A receiver without a list of topics wants all of them, except for the alerts.
    pub(crate) fn wants(&self, topic: &str) -> bool {
        if self.topics.is_empty() {
            return !topic.starts_with(alerts::TOPIC_PREFIX);
        }
        self.topics.iter().any(|pattern| match pattern.strip_suffix('*') {
            Some(prefix) => topic.starts_with(prefix),
            None => pattern == topic,
        })
    }

    fn validate(&self) -> anyhow::Result<()> {
        let name = &self.name;
        ensure!(self.limit != Some(0), "{name}: `limit` must be at least 1");
        let mut delays = self.retry_delays.iter().chain([&self.cooldown]);
        ensure!(
            delays.all(|seconds| (0.01..=1e7).contains(seconds)),
            "{name}: a delay must be between 0.01 and 10000000 seconds"
        );
        Ok(())
    }
}

impl TryFrom<String> for SigningKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.strip_prefix("whsec_").map(|key| BASE64_STANDARD.decode(key)) {
            Some(Ok(key)) if (24..=64).contains(&key.len()) => Ok(Self(key)),
            _ => Err("a key must be whsec_ followed by 24 to 64 bytes in base64"),
        }
    }
}

fn url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Url, D::Error> {
    match Url::parse(&String::deserialize(deserializer)?) {
        Ok(url) if matches!(url.scheme(), "http" | "https" | "smtp" | "smtps") => Ok(url),
        Ok(_) => Err(D::Error::custom("a URL must start with http, https, smtp or smtps")),
        Err(error) => Err(D::Error::custom(format!("invalid URL: {error}"))),
    }
}

fn default_retry_delays() -> Vec<f64> {
    DEFAULT_RETRY_DELAYS.into()
}

fn default_cooldown() -> f64 {
    30.0
}
