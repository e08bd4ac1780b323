//! Checks a site once, over HTTP or TCP.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use deadline::Deadline;
use reqwest::redirect::Policy;
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, Client, Response, Url};
use tokio::net::{TcpStream, lookup_host};

use crate::config::{Config, Site};
use crate::history::Outcome;
use crate::problem::{self, UNKNOWN_HOST};

/// Words and metrics are searched for in this much of a response.
const SEARCHED_BYTES: usize = 1 << 20;
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// Larger values could overflow when they are averaged.
const MAX_VALUE: f64 = 1e100;

#[derive(Debug)]
pub(crate) struct Clients {
    following_redirects: Client,
    pub(crate) direct: Client,
}

impl Clients {
    pub(crate) fn new(config: &Config) -> anyhow::Result<Self> {
        let authorities = match &config.ca {
            Some(file) => read_certificates(file).with_context(|| file.display().to_string())?,
            None => Vec::new(),
        };
        let build = |redirects| {
            Client::builder()
                .user_agent("sitewatch")
                .redirect(redirects)
                // The referrer would give a secret path to the target of a redirect.
                .referer(false)
                // An old connection may still work when a site accepts no new ones.
                .pool_max_idle_per_host(0)
                .tls_certs_merge(authorities.clone())
                .tls_info(true)
                .build()
        };
        Ok(Self { following_redirects: build(Policy::default())?, direct: build(Policy::none())? })
    }
}

/// The result of a check that has reached the site.
#[derive(Default)]
struct Answer {
    outcome: Outcome,
    /// Whether a redirect led to another scheme, host or port.
    is_from_other_origin: bool,
}

/// Checks a site. Returns within its timeout, which also covers the body of the response.
pub(crate) async fn check(clients: &Clients, site: &Site, url: &Url) -> Outcome {
    let start = Instant::now();
    let attempt = async {
        if url.scheme() == "tcp" { connect(url).await } else { fetch(clients, site, url).await }
    };
    let deadline = Deadline::after(site.timeout);
    let Answer { mut outcome, is_from_other_origin } = match deadline.run(attempt).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(problem)) => return Outcome::failed(problem),
        Err(_) => {
            let seconds = site.timeout.as_secs_f32();
            return Outcome::failed(format!("no complete response within {seconds} s"));
        }
    };
    if site.value.is_none() {
        let milliseconds = start.elapsed().as_micros() as f64 / 1000.0;
        outcome.value = Some(milliseconds);
    }

    // After a redirect, the response has only the last server's certificate. Visitors also need
    // that of the configured host, so the one that expires first counts. The site is up whether or
    // not this second request succeeds; if it fails, the expiry is unknown until the next check.
    if is_from_other_origin && url.scheme() == "https" {
        let last = outcome.certificate_expiry;
        let first = deadline.run(fetch_expiry(clients, url)).await.ok().flatten();
        outcome.certificate_expiry = first.map(|first| last.unwrap_or(first).min(first));
    }
    outcome
}

async fn connect(url: &Url) -> Result<Answer, String> {
    let host = url.host_str().expect("the configuration rejects a TCP URL without a host");
    let port = url.port().expect("the configuration rejects a TCP URL without a port");
    let addresses = lookup_host(format!("{host}:{port}")).await.map_err(|_| UNKNOWN_HOST)?;
    let addresses: Vec<SocketAddr> = addresses.collect();
    TcpStream::connect(&addresses[..]).await.map_err(|error| problem::describe(&error))?;
    Ok(Answer::default())
}

/// Requests the URL, and checks the status, the expected text and the metric.
async fn fetch(clients: &Clients, site: &Site, url: &Url) -> Result<Answer, String> {
    let expects_redirect = site.status.iter().any(|status| (300..400).contains(status));
    // A redirect could carry a secret header to another host.
    let may_follow = !expects_redirect && site.headers.is_empty();
    let client = if may_follow { &clients.following_redirects } else { &clients.direct };
    let request = client.get(url.clone()).headers(site.headers.clone());
    let response = request.send().await.map_err(|error| problem::describe(&error))?;

    let status = response.status();
    let is_accepted = match &site.status[..] {
        [] => status.is_success(),
        accepted => accepted.contains(&status.as_u16()),
    };
    if !is_accepted {
        return Err(problem::status(status));
    }

    let certificate_expiry = certificate_expiry(&response);
    let is_from_other_origin = response.url().origin() != url.origin();
    let body = read_body(response).await?;
    if site.word.as_ref().is_some_and(|word| !body.contains(word)) {
        return Err("the expected text is missing".to_owned());
    }

    let outcome = match &site.value {
        Some(metric) => check_metric(site, metric, &body)?,
        None => Outcome::default(),
    };
    Ok(Answer { outcome: Outcome { certificate_expiry, ..outcome }, is_from_other_origin })
}

/// Returns when the certificate of the URL's own host expires, without following a redirect.
async fn fetch_expiry(clients: &Clients, url: &Url) -> Option<i64> {
    let response = clients.direct.get(url.clone()).send().await.ok()?;
    certificate_expiry(&response)
}

/// Reads the site's metric. A value that is too high is a problem, but is still recorded.
fn check_metric(site: &Site, metric: &str, body: &str) -> Result<Outcome, String> {
    if body.len() >= SEARCHED_BYTES {
        return Err("the response is too large to search for a metric".to_owned());
    }
    let name = site.metric_name().expect("the site has a metric");
    let value = highest_value(body, metric).ok_or_else(|| format!("{name} is missing"))?;
    if !(-MAX_VALUE..MAX_VALUE).contains(&value) {
        return Err(format!("{name} is not a usable number"));
    }
    let exceeded = site.below.filter(|limit| value >= *limit);
    let problem = exceeded.map(|limit| format!("{name} is not below {limit}"));
    Ok(Outcome { problem, value: Some(value), ..Outcome::default() })
}

/// Reads the whole body, and returns its beginning.
async fn read_body(mut response: Response) -> Result<String, String> {
    let mut beginning = Vec::new();
    let mut length = 0;
    while let Some(chunk) = response.chunk().await.map_err(|_| "the response was cut off")? {
        length += chunk.len();
        if length > MAX_RESPONSE_BYTES {
            return Err(format!("the response is larger than {} MB", MAX_RESPONSE_BYTES >> 20));
        }
        let wanted = chunk.len().min(SEARCHED_BYTES - beginning.len());
        beginning.extend_from_slice(&chunk[..wanted]);
    }
    Ok(String::from_utf8_lossy(&beginning).into_owned())
}

/// Returns the highest sample of a Prometheus metric. Labels matter only if `metric` has some.
fn highest_value(body: &str, metric: &str) -> Option<f64> {
    body.lines().filter_map(|line| parse_sample(line, metric)).max_by(f64::total_cmp)
}

/// Returns the value in a line such as `load{cpu="0"} 1.5 1700000000`, if it belongs to `metric`.
fn parse_sample(line: &str, metric: &str) -> Option<f64> {
    let after_name = line.strip_prefix(metric)?;
    let labels_end = if after_name.starts_with('{') { after_name.rfind('}')? + 1 } else { 0 };
    let after_labels = after_name[labels_end..].strip_prefix(' ')?;
    after_labels.split_whitespace().next()?.parse().ok()
}

/// Returns when the server's certificate expires, in milliseconds since 1970.
fn certificate_expiry(response: &Response) -> Option<i64> {
    let der = response.extensions().get::<TlsInfo>()?.peer_certificate()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    Some(certificate.validity().not_after.timestamp() * 1000)
}

fn read_certificates(file: &Path) -> anyhow::Result<Vec<Certificate>> {
    let certificates = Certificate::from_pem_bundle(&fs::read(file)?)?;
    ensure!(!certificates.is_empty(), "the file contains no certificate in PEM format");
    Ok(certificates)
}
