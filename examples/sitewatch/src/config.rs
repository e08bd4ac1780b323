//! The configuration file. An error names its line or its site, and never repeats a URL.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use reqwest::Url;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::history::FAILURES_UNTIL_DOWN;

/// File descriptors for the history, the webhook and the runtime.
const OTHER_FILES: usize = 50;

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) title: String,
    pub(crate) listen: String,
    /// The folder for the history.
    pub(crate) folder: PathBuf,
    #[serde(deserialize_with = "some_url")]
    pub(crate) webhook: Option<Url>,
    /// The interval between two checks of a site.
    #[serde(deserialize_with = "seconds")]
    pub(crate) every: Duration,
    #[serde(deserialize_with = "seconds")]
    pub(crate) timeout: Duration,
    /// The number of checks that may run at once.
    pub(crate) limit: usize,
    /// The number of checks in the history of each site.
    pub(crate) keep: usize,
    #[serde(rename = "site")]
    pub(crate) sites: Vec<Site>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Site {
    pub(crate) name: String,
    /// It may contain a secret, so it appears on no page and in no log.
    #[serde(deserialize_with = "url")]
    pub(crate) url: Url,
    /// The Prometheus metric to collect. Without one, the response time is collected.
    pub(crate) metric: Option<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            title: "Status".to_owned(),
            listen: "127.0.0.1:8080".to_owned(),
            folder: "sitewatch-data".into(),
            webhook: None,
            every: Duration::from_secs(10),
            timeout: Duration::from_secs(5),
            limit: 200,
            keep: 360,
            sites: Vec::new(),
        }
    }
}

impl Config {
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        live_page::read_config(file, Self::validate)
    }

    /// Returns the number of file descriptors that the visitors must leave free.
    pub(crate) fn files_needed(&self) -> usize {
        // A check may try IPv6 and IPv4 at once, and a lookup keeps its socket after a timeout.
        let connections = 2 * self.limit.min(self.sites.len());
        let lookups = self.sites.iter().filter(|site| site.url.domain().is_some()).count();
        connections + lookups + OTHER_FILES
    }

    fn validate(&self) -> anyhow::Result<()> {
        ensure!(!self.sites.is_empty(), "there is no [[site]] to check");
        ensure!(self.limit > 0, "`limit` must be at least 1");
        ensure!(self.keep >= FAILURES_UNTIL_DOWN, "`keep` must be at least {FAILURES_UNTIL_DOWN}");
        let mut names = HashSet::new();
        for Site { name, .. } in &self.sites {
            let is_new = names.insert(name);
            ensure!(is_new, "two sites are named {name}");
        }
        Ok(())
    }
}

fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let seconds = f64::deserialize(deserializer)?;
    if !(0.1..=86_400.0).contains(&seconds) {
        return Err(D::Error::custom("expected a number of seconds from 0.1 to 86400"));
    }
    Ok(Duration::from_secs_f64(seconds))
}

fn url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Url, D::Error> {
    match Url::parse(&String::deserialize(deserializer)?) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(url),
        _ => Err(D::Error::custom("expected a URL that starts with http:// or https://")),
    }
}

fn some_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Url>, D::Error> {
    url(deserializer).map(Some)
}
