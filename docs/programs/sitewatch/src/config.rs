//! The configuration file. An error names its line or its site, and never repeats a secret.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use chrono::Local;
use reqwest::Url;
use reqwest::header::HeaderMap;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::receiver::Receiver;

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) title: String,
    pub(crate) listen: String,
    /// A file for SQLite, or the URL of a PostgreSQL database.
    pub(crate) store: String,
    /// A PEM file with certificate authorities that are trusted in addition to the system's.
    pub(crate) ca: Option<PathBuf>,
    pub(crate) receivers: Vec<Receiver>,
    /// How long an alert waits for others that can share its message.
    #[serde(deserialize_with = "seconds")]
    pub(crate) group: Duration,
    #[serde(rename = "site")]
    pub(crate) sites: Vec<Site>,
}

/// Something to monitor. It has either a `url` or a `heartbeat`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Site {
    pub(crate) name: String,
    #[serde(deserialize_with = "url")]
    pub(crate) url: Option<Url>,
    /// The secret in the URL that a job calls.
    pub(crate) heartbeat: Option<String>,
    /// How long the job may stay silent.
    #[serde(deserialize_with = "seconds")]
    pub(crate) silence: Duration,
    /// Keeps the address off the page.
    pub(crate) hidden: bool,
    /// Text that the response must contain.
    pub(crate) word: Option<String>,
    /// The name of a Prometheus metric to collect.
    pub(crate) value: Option<String>,
    /// The check fails unless the metric is below this limit.
    pub(crate) below: Option<f64>,
    /// The accepted status codes. If there are none, 200 to 299 are accepted.
    pub(crate) status: Vec<u16>,
    #[serde(deserialize_with = "live_page::headers")]
    pub(crate) headers: HeaderMap,
    #[serde(deserialize_with = "seconds")]
    pub(crate) every: Duration,
    /// A schedule that is used instead of the interval `every`.
    #[serde(deserialize_with = "cron")]
    pub(crate) cron: Option<String>,
    #[serde(deserialize_with = "seconds")]
    pub(crate) timeout: Duration,
    /// The number of consecutive failures that make an incident.
    pub(crate) failures: Option<u32>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            title: "Status".to_owned(),
            listen: "127.0.0.1:8080".to_owned(),
            store: "sitewatch.db".to_owned(),
            ca: None,
            receivers: Vec::new(),
            group: Duration::from_secs(10),
            sites: Vec::new(),
        }
    }
}

impl Default for Site {
    fn default() -> Self {
        Self {
            name: String::new(),
            url: None,
            heartbeat: None,
            silence: Duration::ZERO,
            hidden: false,
            word: None,
            value: None,
            below: None,
            status: Vec::new(),
            headers: HeaderMap::new(),
            every: Duration::from_secs(30),
            cron: None,
            timeout: Duration::from_secs(10),
            failures: None,
        }
    }
}

impl Config {
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        live_page::read_config(file, Self::validate)
    }

    fn validate(&self) -> anyhow::Result<()> {
        let mut receivers = HashSet::new();
        for receiver in &self.receivers {
            let is_new = receivers.insert(receiver.id());
            ensure!(is_new, "a receiver at {} is listed twice", receiver.origin());
        }
        let mut names = HashSet::new();
        let mut secrets = HashSet::new();
        for site in &self.sites {
            let name = &site.name;
            let is_printable = !name.is_empty() && !name.contains(char::is_control);
            ensure!(is_printable, "every site needs a `name` on one line");
            let is_new = names.insert(name);
            ensure!(is_new, "two sites are named {name}");
            if let Some(secret) = &site.heartbeat {
                let is_new = secrets.insert(secret);
                ensure!(is_new, "{name}: every heartbeat needs its own secret");
            }
            site.validate().with_context(|| name.clone())?;
        }
        Ok(())
    }
}

impl Site {
    /// Returns the key of the site's history, which changes if something else is measured.
    pub(crate) fn history_key(&self) -> String {
        match (&self.heartbeat, &self.value) {
            (Some(_), _) => format!("{}\theartbeat", self.name),
            (None, Some(metric)) => format!("{}\t{metric}", self.name),
            (None, None) => self.name.clone(),
        }
    }

    /// Returns the metric's name without its labels, which may name private hosts.
    pub(crate) fn metric_name(&self) -> Option<&str> {
        self.value.as_ref()?.split('{').next()
    }

    fn validate(&self) -> anyhow::Result<()> {
        match (&self.url, &self.heartbeat) {
            (Some(_), None) => ensure!(self.silence.is_zero(), "`silence` needs a `heartbeat`"),
            (None, Some(secret)) => self.validate_heartbeat(secret)?,
            _ => bail!("a site needs either a `url` or a `heartbeat`"),
        }
        let is_http = self.url.as_ref().is_some_and(|url| url.scheme() != "tcp");
        let reads_body = self.word.is_some() || self.value.is_some();
        let needs_http = reads_body || !self.status.is_empty() || !self.headers.is_empty();
        ensure!(is_http || !needs_http, "`word`, `value`, `status` and `headers` need an HTTP URL");
        ensure!(self.below.is_none() || self.value.is_some(), "`below` needs a `value`");
        ensure!(self.below.is_none_or(f64::is_finite), "`below` must be a finite number");
        ensure!(self.failures != Some(0), "`failures` must be at least 1");
        for status in &self.status {
            ensure!((200..600).contains(status), "`status` must be from 200 to 599, not {status}");
        }
        Ok(())
    }

    fn validate_heartbeat(&self, secret: &str) -> anyhow::Result<()> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        let fits_url = secret.bytes().all(is_allowed);
        ensure!(
            fits_url && secret.len() >= 16,
            "`heartbeat` must be a secret of at least 16 letters, digits, - or _"
        );
        ensure!(!self.silence.is_zero(), "a heartbeat needs `silence`, in seconds");
        let is_polled = self.cron.is_some() || self.failures.is_some();
        ensure!(!is_polled, "`cron` and `failures` do not apply to a heartbeat");
        Ok(())
    }
}

/// Returns the scheme, host and port of a URL. Any other part may contain a secret.
pub(crate) fn origin(url: &Url) -> String {
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{}://{}{port}", url.scheme(), url.host_str().unwrap_or_default())
}

fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let seconds = f64::deserialize(deserializer)?;
    if !(0.1..=1e8).contains(&seconds) {
        return Err(D::Error::custom("expected a number of seconds from 0.1 to 100000000"));
    }
    Ok(Duration::from_secs_f64(seconds))
}

fn url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Url>, D::Error> {
    let url = Url::parse(&String::deserialize(deserializer)?)
        .map_err(|error| D::Error::custom(format!("invalid URL: {error}")))?;
    match url.scheme() {
        "http" | "https" => Ok(Some(url)),
        "tcp" if url.has_host() && url.port().is_some() => Ok(Some(url)),
        _ => Err(D::Error::custom("expected http://, https:// or tcp://host:port")),
    }
}

fn cron<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let expression = String::deserialize(deserializer)?;
    let schedule = expression.parse::<croner::Cron>().map_err(D::Error::custom)?;
    if schedule.find_next_occurrence(&Local::now(), false).is_err() {
        return Err(D::Error::custom("no future time matches this schedule"));
    }
    Ok(Some(expression))
}
