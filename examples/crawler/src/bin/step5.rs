//! Step 5: stops on Ctrl-C, and still reports its results.

#![expect(clippy::disallowed_methods, reason = "the limiter says how long to sleep")]

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use anyhow::Result;
use fan_out::FanOut;
use rate_limiter::{Rate, RateLimiter};
use reqwest::{Client, Url, redirect};
use retry::{Next, Policy, Retry, parse_retry_after};
use semaphore::{Permit, Semaphore};
use shutdown::{Shutdown, signal};
use tokio::time::sleep;

/// A page's links or error, or `None` if the page was skipped because of a stop.
type Outcome = Option<reqwest::Result<Vec<Url>>>;

struct Crawler {
    client: Client,
    /// Limits the requests in progress to all hosts together.
    slots: Semaphore,
    hosts: HashMap<String, Host>,
    shutdown: Shutdown,
}

struct Host {
    slots: Semaphore,
    limiter: RateLimiter,
    retry: Retry,
}

#[tokio::main]
async fn main() -> Result<()> {
    let starts: Vec<Url> =
        std::env::args().skip(1).map(|url| url.parse()).collect::<Result<_, _>>()?;
    anyhow::ensure!(!starts.is_empty(), "give the URLs of one or more sites");
    let crawler = Crawler::new(&starts)?;
    let mut seen: HashSet<Url> = starts.into_iter().collect();
    let mut fetched = 0;
    let mut skipped = 0;
    crawler.shutdown.stop_on(signal());

    let pages = FanOut::new(seen.clone(), usize::MAX, |url| crawler.fetch(url));
    let crawl = pages.for_each(|result, queue| {
        let links = match result {
            Some(Ok(links)) => links,
            Some(Err(error)) => {
                println!("{error}");
                return;
            }
            None => {
                skipped += 1;
                return;
            }
        };
        fetched += 1;
        for link in links {
            if crawler.hosts.contains_key(link.authority()) && !seen.contains(&link) {
                seen.insert(link.clone());
                queue.push_back(link);
            }
        }
    });
    crawl.await;

    let failed = seen.len() - fetched - skipped;
    println!("{fetched} fetched, {failed} failed, {skipped} skipped");
    Ok(())
}

impl Crawler {
    fn new(starts: &[Url]) -> Result<Self> {
        let mut hosts = HashMap::new();
        for start in starts {
            let host = Host {
                slots: Semaphore::new(4),
                limiter: RateLimiter::new(Rate::per_second(20)),
                retry: Retry::new(Policy::default()),
            };
            hosts.insert(start.authority().to_owned(), host);
        }
        let client = Client::builder().timeout(Duration::from_secs(10));
        let client = client.redirect(redirect::Policy::none()).build()?;
        Ok(Self { client, slots: Semaphore::new(16), hosts, shutdown: Shutdown::new() })
    }

    async fn fetch(&self, url: Url) -> Outcome {
        let host = &self.hosts[url.authority()];
        host.retry.run(|| self.attempt(host, &url), classify).await
    }

    async fn attempt(&self, host: &Host, url: &Url) -> Outcome {
        // A stop cancels the wait. The download is outside of `run`, so it may finish.
        let _slots = self.shutdown.run(self.wait_for_turn(host)).await?;
        Some(self.download(host, url).await)
    }

    async fn download(&self, host: &Host, url: &Url) -> reqwest::Result<Vec<Url>> {
        let response = self.client.get(url.clone()).send().await?;
        if let Some(delay) = response.headers().get("retry-after").and_then(parse_retry_after) {
            host.limiter.pause(delay.min(Duration::from_hours(1)));
        }
        if let Some(target) = response.headers().get("location") {
            let target = String::from_utf8_lossy(target.as_bytes());
            return Ok(url.join(&target).into_iter().collect());
        }
        let html = response.error_for_status()?.text().await?;
        let links = html.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
        Ok(links.filter_map(|link| url.join(link).ok()).collect())
    }

    /// Waits until the host may get a request, and returns one of its slots and a shared one.
    async fn wait_for_turn(&self, host: &Host) -> (Permit, Permit) {
        let host_slot = host.slots.acquire().await;
        loop {
            let slot = self.slots.acquire().await;
            let Err(limited) = host.limiter.try_acquire() else { return (host_slot, slot) };
            // Other hosts can use the shared slot while this one waits for its token.
            drop(slot);
            sleep(limited.retry_after).await;
        }
    }
}

/// Retries if the server is busy or the connection failed, but not after a 404 or the like.
fn classify(result: &Outcome) -> Next {
    let Some(Err(error)) = result else { return Next::Return };
    match error.status().map(|status| status.as_u16()) {
        Some(429 | 502..=504) | None => Next::Retry,
        Some(_) => Next::Return,
    }
}
