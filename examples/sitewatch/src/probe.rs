//! Checks a site once. The time and the memory that this takes are bounded, whatever the site does.

use std::time::{Duration, Instant};

use deadline::Deadline;
use reqwest::{Client, Response};

use crate::config::Site;
use crate::history::Outcome;
use crate::resolver::Resolver;

const MAX_RESPONSE_BYTES: usize = 1 << 20;

pub(crate) fn client(sites: &[Site]) -> reqwest::Result<Client> {
    let mut client = Client::builder();
    // A proxy cannot reach the sites of the demonstration, which run on this machine.
    if sites.iter().all(|site| site.url.host_str() == Some("127.0.0.1")) {
        client = client.no_proxy();
    }
    client
        .user_agent("sitewatch")
        .dns_resolver(Resolver::default())
        // The referrer would give a secret path to the target of a redirect.
        .referer(false)
        // An old connection may still work when a site accepts no new ones.
        .pool_max_idle_per_host(0)
        .build()
}

/// Checks a site. One deadline covers the lookup, the connection, any redirects and the response.
pub(crate) async fn check(client: &Client, site: &Site, timeout: Duration) -> Outcome {
    match Deadline::after(timeout).run(measure(client, site)).await {
        Ok(Ok(value)) => Outcome::Value(value),
        Ok(Err(problem)) => Outcome::Problem(problem),
        Err(_) => Outcome::Problem(format!("timed out after {} s", timeout.as_secs_f32())),
    }
}

/// Returns the site's metric, or otherwise the milliseconds until the status arrived.
async fn measure(client: &Client, site: &Site) -> Result<f64, String> {
    let start = Instant::now();
    let response = client.get(site.url.clone()).send().await.map_err(|error| describe(&error))?;
    if !response.status().is_success() {
        return Err(format!("HTTP {}", response.status()));
    }
    match &site.metric {
        Some(metric) => find_metric(&read_body(response).await?, metric),
        None => Ok(start.elapsed().as_millis() as f64),
    }
}

async fn read_body(mut response: Response) -> Result<String, String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|_| "the response was cut off")? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(format!("the response is larger than {} MiB", MAX_RESPONSE_BYTES >> 20));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// Finds a line such as `node_load1 1.5`. If the line has labels, `metric` must include them.
fn find_metric(body: &str, metric: &str) -> Result<f64, String> {
    let rest = body.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix([' ', '\t']));
    let rest = rest.ok_or_else(|| format!("{metric} is missing"))?;
    match rest.split_whitespace().next().map(str::parse::<f64>) {
        Some(Ok(value)) if value.is_finite() => Ok(value),
        _ => Err(format!("{metric} is not a finite number")),
    }
}

/// Describes a failed request. The error's own text is not used, because it contains the URL.
pub(crate) fn describe(error: &reqwest::Error) -> &'static str {
    if error.is_dns() {
        "the host name cannot be resolved"
    } else if error.is_redirect() {
        "too many redirects"
    } else if error.is_timeout() {
        "the request timed out"
    } else if error.is_connect() {
        "the connection or its TLS handshake failed"
    } else {
        "the request failed"
    }
}
