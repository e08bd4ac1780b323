//! What `sites.toml` says. A mistake in it is an error that names the line, and repeats no secret.

use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{bail, ensure};
use live_page::{headers, read_config};
use reqwest::Url;
use reqwest::header::HeaderMap;
use serde::{Deserialize, Deserializer, de::Error};

use crate::alert::Receiver;

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) title: String,
    pub(crate) listen: String,
    /// A file for SQLite, or the URL of a PostgreSQL.
    pub(crate) store: String,
    /// Who is told when a site goes down, and when it is back.
    pub(crate) tell: Vec<Receiver>,
    #[serde(rename = "site")]
    pub(crate) sites: Vec<Site>,
}

impl Default for Config {
    fn default() -> Self {
        let [title, listen, store] = ["Status", "127.0.0.1:8080", "sitewatch.db"].map(String::from);
        Self { title, listen, store, tell: Vec::new(), sites: Vec::new() }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Site {
    pub(crate) name: String,
    #[serde(deserialize_with = "url")]
    pub(crate) url: Url,
    /// The page does not show the address.
    #[serde(default)]
    pub(crate) hidden: bool,
    pub(crate) word: Option<String>,
    /// The name of a number on a page for Prometheus. It comes with `below`.
    pub(crate) value: Option<String>,
    pub(crate) below: Option<f64>,
    /// Those that are as they should be. None: 200 to 299.
    #[serde(default)]
    pub(crate) status: Vec<u16>,
    #[serde(default, deserialize_with = "headers")]
    pub(crate) headers: HeaderMap,
    /// With `cron`, this is how soon a failure is looked at again.
    #[serde(default = "half_a_minute", deserialize_with = "seconds")]
    pub(crate) every: Duration,
    #[serde(default, deserialize_with = "cron")]
    pub(crate) cron: Option<String>,
    #[serde(default = "ten_seconds", deserialize_with = "seconds")]
    pub(crate) timeout: Duration,
    /// So many in a row are an incident.
    pub(crate) failures: Option<u32>,
}

impl Config {
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        read_config(file, Self::check)
    }

    fn check(&self) -> anyhow::Result<()> {
        let names = || self.sites.iter().map(|site| &site.name);
        let twice = names().enumerate().find(|(at, name)| names().take(*at).any(|it| it == *name));
        if let Some((_, name)) = twice {
            bail!("two sites are called {name}: the history is kept by name");
        }
        for Site { name, value, below, .. } in &self.sites {
            ensure!(value.is_some() == below.is_some(), "{name}: `value` and `below` go together");
        }
        Ok(())
    }
}

/// An address as everybody may see it.
pub(crate) fn public(url: &Url) -> String {
    let mut url = url.clone();
    let _ = (url.set_username(""), url.set_password(None));
    url.set_query(None);
    url.set_fragment(None);
    url.to_string()
}

fn half_a_minute() -> Duration {
    Duration::from_secs(30)
}

fn ten_seconds() -> Duration {
    Duration::from_secs(10)
}

fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    match f64::deserialize(from)? {
        seconds if (0.1..=1e6).contains(&seconds) => Ok(Duration::from_secs_f64(seconds)),
        _ => Err(D::Error::custom("this is a number of seconds, from 0.1 to 1000000")),
    }
}

fn url<'de, D: Deserializer<'de>>(from: D) -> Result<Url, D::Error> {
    parse_url(&String::deserialize(from)?).map_err(D::Error::custom)
}

pub(crate) fn parse_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("this is no address: {error}"))?;
    match url.scheme() {
        "http" | "https" => Ok(url),
        "tcp" if url.host().is_some() && url.port().is_some() => Ok(url),
        _ => Err("an address begins with http:// or https://, or is tcp://host:port".into()),
    }
}

fn cron<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    let text = String::deserialize(from)?;
    croner::Cron::from_str(&text).map_err(D::Error::custom)?;
    Ok(Some(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> anyhow::Result<Config> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        Config::read(file.path())
    }

    #[test]
    fn a_site_needs_a_name_and_an_address() {
        let config = parse("[[site]]\nname = 'a'\nurl = 'tcp://localhost:1'").unwrap();
        assert_eq!(config.listen, "127.0.0.1:8080");
        assert_eq!(config.sites[0].every, Duration::from_secs(30));
    }

    #[test]
    fn a_mistake_is_named_with_its_line_and_without_secrets() {
        for (line, words) in [
            ("url = 'hunter2'", "line 3: this is no address"),
            ("url = 'ftp://me:hunter2@shop'", "line 3: an address begins with"),
            ("url = ['http://me:hunter2@shop']", "line 3: invalid type"),
            ("url = 'http://a'\nheaders = 'hunter2'", "line 4: invalid type: string .., expected"),
            ("url = 'http://a'\nevery = 0", "line 4: this is a number of seconds"),
            ("url = 'http://a'\ncron = 'often'", "line 4"),
            ("url = 'http://a'\nevrey = 9", "line 4: unknown field `evrey`"),
            ("url = 'http://a'\nvalue = 'load'", "a: `value` and `below` go together"),
            ("url = 'http://a'\n[[site]]\nname = 'a'\nurl = 'http://b'", "two sites are called a"),
        ] {
            let said = parse(&format!("[[site]]\nname = 'a'\n{line}")).unwrap_err();
            let said = format!("{said:#}");
            assert!(said.contains(words) && !said.contains("hunter2"), "{line}: {said}");
        }
    }
}
