//! The crawl: a fan-out of pages, in which every page waits for its host's turn.
//!
//! Everything here runs in the caller's task. The pages' futures borrow the [`Crawler`], and only
//! the closure that handles their results touches the set of known URLs, so that set needs no lock.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use fan_out::FanOut;
use rate_limiter::{Rate, RateLimiter};
use reqwest::{Client, StatusCode, Url, redirect};
use retry::{Next, Policy, Retry, parse_retry_after};
use semaphore::{Permit, Semaphore};
use shutdown::Shutdown;
use tokio::time::sleep;
use tracing::{Instrument as _, info, info_span, warn};

use crate::page::{Page, ReadError};

/// The timeout of one request, including its body. It is also the longest that a stop can take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Without a maximum, one `Retry-After` header could stop the requests to a host for years.
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// Every URL that is followed stays in memory. Most servers refuse a longer one anyway.
const MAX_URL_BYTES: usize = 8 << 10;

pub(crate) struct Limits {
    /// The requests in progress to all hosts together.
    pub(crate) total: usize,
    /// The requests in progress to one host.
    pub(crate) per_host: usize,
    /// The rate of requests to one host.
    pub(crate) rate: Rate,
    /// The number of URLs after which further links are not followed.
    pub(crate) urls: usize,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("the crawl was stopped first")]
    Stopped,
    #[error("{0}")]
    Status(StatusCode),
    #[error("the page has a link that is longer than {} KiB", MAX_URL_BYTES >> 10)]
    LinkTooLong,
    #[error(transparent)]
    Request(#[from] reqwest::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
}

#[derive(Default)]
pub(crate) struct Report {
    /// The outcome for every URL that was queued.
    pub(crate) pages: BTreeMap<Url, Result<StatusCode, Failure>>,
    /// Whether links were left out because of [`Limits::urls`].
    pub(crate) is_truncated: bool,
}

pub(crate) struct Crawler {
    client: Client,
    /// Limits the requests in progress to all hosts together.
    slots: Semaphore,
    /// The hosts of the start URLs. Links to other hosts are not followed.
    hosts: HashMap<String, Host>,
    max_urls: usize,
    shutdown: Shutdown,
}

struct Host {
    slots: Semaphore,
    limiter: RateLimiter,
    /// Each host has its own retry budget, so that a host that is down cannot spend the others'.
    retry: Retry,
}

impl Host {
    fn new(slots: usize, rate: Rate) -> Self {
        // The delays are short, because Ctrl-C waits for them.
        let initial_backoff = Duration::from_millis(100);
        Self {
            slots: Semaphore::new(slots),
            limiter: RateLimiter::new(rate),
            retry: Retry::new(Policy { max_retries: 3, initial_backoff, ..Policy::default() }),
        }
    }

    /// Holds back all new requests for `delay`, or for [`MAX_PAUSE`] if that is shorter.
    fn pause(&self, delay: Duration) {
        self.limiter.pause(delay.min(MAX_PAUSE));
    }
}

impl Crawler {
    pub(crate) fn new(
        starts: &[Url],
        limits: &Limits,
        shutdown: Shutdown,
    ) -> reqwest::Result<Self> {
        let mut hosts = HashMap::new();
        for start in starts {
            hosts.insert(start.authority().to_owned(), Host::new(limits.per_host, limits.rate));
        }

        let mut client = Client::builder();
        // A proxy cannot reach the sample site, which runs on this machine.
        if starts.iter().all(|start| start.host_str() == Some("127.0.0.1")) {
            client = client.no_proxy();
        }
        let client = client
            .user_agent("concurrency-cookbook-crawler")
            .timeout(TIMEOUT)
            // A redirect that the client followed by itself would bypass the limits.
            .redirect(redirect::Policy::none())
            .build()?;
        let slots = Semaphore::new(limits.total);
        Ok(Self { client, slots, hosts, max_urls: limits.urls, shutdown })
    }

    /// Fetches `starts` and all that they lead to, and returns when no page is waiting or running.
    pub(crate) async fn crawl(&self, starts: Vec<Url>) -> Report {
        let mut seen: HashSet<Url> = starts.into_iter().collect();
        let mut report = Report::default();

        // A limit here would count the pages that wait for a slow host, and they would fill it.
        let pages = FanOut::new(seen.clone(), usize::MAX, async |url: Url| {
            let result = self.fetch(&url).instrument(info_span!("page", %url)).await;
            (url, result)
        });

        let crawl = pages.for_each(|(url, result), queue| {
            for link in result.iter().flat_map(|page| &page.links) {
                if !self.hosts.contains_key(link.authority()) || seen.contains(link) {
                    continue;
                }
                if seen.len() >= self.max_urls {
                    report.is_truncated = true;
                    break;
                }
                seen.insert(link.clone());
                queue.push_back(link.clone());
            }
            report.pages.insert(url, result.map(|page| page.status));
        });
        crawl.await;
        report
    }

    async fn fetch(&self, url: &Url) -> Result<Page, Failure> {
        let host = &self.hosts[url.authority()];
        host.retry.run(|| self.attempt(host, url), classify).await
    }

    async fn attempt(&self, host: &Host, url: &Url) -> Result<Page, Failure> {
        // A stop cancels the wait. The request is outside of `run`, so it may finish.
        let _slots = self.shutdown.run(self.wait_for_turn(host)).await.ok_or(Failure::Stopped)?;

        let response = self.client.get(url.clone()).send().await?;
        let status = response.status();
        info!("{status}");
        if let Some(delay) = response.headers().get("retry-after").and_then(parse_retry_after) {
            warn!("the host asks for a pause of {delay:.0?}");
            host.pause(delay);
        }
        if status.is_client_error() || status.is_server_error() {
            return Err(Failure::Status(status));
        }
        let page = Page::read(response).await?;
        let mut followed =
            page.links.iter().filter(|link| self.hosts.contains_key(link.authority()));
        if followed.any(|link| link.as_str().len() > MAX_URL_BYTES) {
            return Err(Failure::LinkTooLong);
        }
        Ok(page)
    }

    /// Waits until the host may get a request, and returns one of its slots and a shared one.
    ///
    /// A page holds nothing that other hosts need while it waits for its own host. The token comes
    /// last, so that no ban can begin during a later wait.
    #[expect(clippy::disallowed_methods, reason = "the limiter says how long to sleep")]
    async fn wait_for_turn(&self, host: &Host) -> (Permit, Permit) {
        let host_slot = host.slots.acquire().await;
        loop {
            let slot = self.slots.acquire().await;
            let Err(limited) = host.limiter.try_acquire() else { return (host_slot, slot) };
            drop(slot);
            sleep(limited.retry_after).await;
        }
    }
}

/// Retries if the server is busy or the connection failed.
///
/// It never returns `Next::RetryAfter`. The next turn already waits for the end of a ban, and
/// unlike the delay of a retry, that wait ends on Ctrl-C.
fn classify(result: &Result<Page, Failure>) -> Next {
    match result {
        Err(Failure::Status(status)) if matches!(status.as_u16(), 429 | 502..=504) => Next::Retry,
        Err(Failure::Request(_) | Failure::Read(ReadError::Body(_))) => Next::Retry,
        _ => Next::Return,
    }
}

/// This test needs a paused clock, which the tests of the whole program cannot have.
#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_ban_pauses_a_host_for_an_hour_at_most() {
        let host = Host::new(1, Rate::per_second(1));
        host.pause(Duration::from_hours(24));

        assert!(timeout(Duration::from_mins(59), host.limiter.acquire()).await.is_err());
        assert!(timeout(Duration::from_mins(2), host.limiter.acquire()).await.is_ok());
    }
}
