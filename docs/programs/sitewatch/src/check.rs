//! Checks the sites, each on its schedule.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use batcher::Batcher;
use chrono::Local;
use deadline::Deadline;
use metrics::SECONDS;
use reqwest::tls::TlsInfo;
use reqwest::{Client, Url, redirect};
use scheduler::Scheduler;
use semaphore::Semaphore;
use shutdown::Shutdown;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::alert::{Alerts, News};
use crate::board::{Board, Change, DAY, now};
use crate::config::{Config, Site};
use crate::page::{days_left, lasting};

/// More would only wait for each other.
const AT_ONCE: usize = 200;
/// What is wanted on a page stands before this, and a page that is so much longer has no end.
const SEARCHED: usize = 1 << 20;
const LONGEST_PAGE: usize = 16 << 20;
/// A failure is looked at again after so long at most.
const SOON: Duration = Duration::from_secs(30);
/// So many days before a certificate ends, somebody is told.
const LAST_DAYS: i64 = 14;

pub(crate) async fn start(
    config: Config,
    board: &Arc<Board>,
    changes: &Batcher<Change>,
    shutdown: &Shutdown,
) -> anyhow::Result<Scheduler> {
    // Each check has a connection of its own: an old one may live when no new one can be made.
    let client =
        || Client::builder().user_agent("sitewatch").pool_max_idle_per_host(0).tls_info(true);
    let (follows, stays) =
        (client().build()?, client().redirect(redirect::Policy::none()).build()?);
    let alerts = Alerts::open(config.tell, &config.store, &follows, shutdown).await?;
    let (limit, mut jobs) = (Semaphore::new(AT_ONCE), Scheduler::default());
    for (number, site) in config.sites.into_iter().enumerate() {
        let (every, cron) = (site.every, site.cron.clone());
        let is_redirect_wanted = site.status.iter().any(|status| (300..400).contains(status));
        let client = if is_redirect_wanted { &stays } else { &follows }.clone();
        let watch = Arc::new(Watch {
            number,
            site,
            client,
            limit: limit.clone(),
            alerts: Arc::clone(&alerts),
            board: Arc::clone(board),
            changes: changes.clone(),
            shutdown: shutdown.clone(),
        });
        let work = move || Arc::clone(&watch).run();
        match cron {
            Some(cron) => jobs.cron(&cron, Local::now, work)?,
            None => jobs.every(every, work),
        }
    }
    Ok(jobs)
}

/// What a check needs.
struct Watch {
    number: usize,
    site: Site,
    client: Client,
    limit: Semaphore,
    alerts: Arc<Alerts>,
    board: Arc<Board>,
    /// To be stored and shown.
    changes: Batcher<Change>,
    shutdown: Shutdown,
}

impl Watch {
    /// A site that fails is asked again soon, also if its next turn comes tomorrow.
    async fn run(self: Arc<Self>) {
        let is_rare = self.site.cron.is_some() || self.site.every > SOON;
        while !self.is_up().await && is_rare {
            let pause = self.site.every.min(SOON);
            if timeout(pause, self.shutdown.stopped()).await.is_ok() {
                return;
            }
        }
    }

    async fn is_up(&self) -> bool {
        let permit = self.limit.acquire().await;
        let (at, start) = (now(), Instant::now());
        let (problem, certificate) = match self.shutdown.run(ask(&self.client, &self.site)).await {
            None => return true, // the program stops
            Some(Ok(certificate)) => (None, certificate),
            Some(Err(problem)) => (Some(problem), None),
        };
        let took = start.elapsed();
        drop(permit);
        let (is_up, name) = (problem.is_none(), &self.site.name);
        let (result, metrics) = (if is_up { "up" } else { "down" }, &self.board.metrics);
        metrics.counter("sitewatch_checks_total", &[("result", result), ("site", name)]).add(1);
        let seconds = metrics.histogram("sitewatch_check_seconds", &[("site", name)], &SECONDS);
        seconds.observe(took.as_secs_f64());

        let change = self.board.judge(self.number, (at, took, problem), self.site.failures);
        self.tell(&change).await;
        if let Some(ends) = certificate {
            self.look_at_certificate(ends).await;
        }
        let _ = self.changes.add(change).await; // whoever stores them is there to the end
        is_up
    }

    async fn tell(&self, change: &Change) {
        let Some(incident) = &change.incident else { return };
        let (name, at) = (&self.site.name, now());
        let (state, text) = match incident.ended {
            None => ("down", format!("{name} is down: {}", incident.problem)),
            Some(end) => ("up", format!("{name} is back after {}", lasting(end - incident.began))),
        };
        let news = News { site: name.clone(), state: state.into(), text, at };
        self.alerts.tell(&format!("{name} {state} {}", incident.began), &news).await;
    }

    async fn look_at_certificate(&self, ends: i64) {
        let (name, days, at) = (&self.site.name, days_left(ends), now());
        let gauge = self.board.metrics.gauge("sitewatch_certificate_days", &[("site", name)]);
        gauge.set(days as f64);
        let is_known = self.board.certificate(self.number, ends);
        if !is_known && ends - at < LAST_DAYS * DAY {
            let text = format!("{name} needs a new certificate: this one ends in {days} days");
            let news = News { site: name.clone(), state: "certificate".into(), text, at };
            self.alerts.tell(&format!("{name} certificate {ends}"), &news).await;
        }
    }
}

/// When the certificate ends, if there is one, or what is wrong with a site.
async fn ask(client: &Client, site: &Site) -> Result<Option<i64>, String> {
    let answer = Deadline::after(site.timeout).run(async {
        if site.url.scheme() == "tcp" { connect(&site.url).await } else { load(client, site).await }
    });
    let seconds = site.timeout.as_secs_f32();
    answer.await.unwrap_or_else(|_| Err(format!("gives no whole answer within {seconds} s")))
}

async fn connect(url: &Url) -> Result<Option<i64>, String> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']); // as IPv6 has them
    let stream = TcpStream::connect((host, url.port().unwrap_or_default())).await;
    stream.map(|_| None).map_err(|error| unreachable(&error))
}

async fn load(client: &Client, site: &Site) -> Result<Option<i64>, String> {
    let request = client.get(site.url.clone()).headers(site.headers.clone());
    let mut answer = request.send().await.map_err(|error| unreachable(&error.without_url()))?;
    let status = answer.status();
    let is_right = match &site.status[..] {
        [] => status.is_success(),
        wanted => wanted.contains(&status.as_u16()),
    };
    if !is_right {
        return Err(format!("answers with an error: {status}"));
    }
    let info = answer.extensions().get::<TlsInfo>();
    let certificate = info.and_then(|info| ends(info.peer_certificate()?));
    let (mut page, mut length) = (Vec::new(), 0);
    while let Some(more) =
        answer.chunk().await.map_err(|error| format!("breaks off: {}", cause(&error)))?
    {
        length += more.len();
        if length > LONGEST_PAGE {
            return Err("sends a page that has no end".into());
        }
        page.extend_from_slice(&more[..more.len().min(SEARCHED - page.len())]);
    }
    let page = String::from_utf8_lossy(&page);
    if site.word.as_ref().is_some_and(|word| !page.contains(word)) {
        return Err("answers, but not with the right page".into());
    }
    if let (Some(name), Some(below)) = (&site.value, site.below) {
        match highest(&page, name) {
            None => return Err(format!("does not tell {name}")),
            Some(value) if value < below => {}
            Some(value) => {
                return Err(format!("has {name} at {value}, which is not below {below}"));
            }
        }
    }
    Ok(certificate)
}

/// The highest number of that name on a page for Prometheus, whatever its labels, unless the name has some.
fn highest(page: &str, name: &str) -> Option<f64> {
    let values = page.lines().filter_map(|line| {
        let rest = line.strip_prefix(name)?;
        let labels = if rest.starts_with('{') { rest.rfind('}')? + 1 } else { 0 };
        let rest = rest[labels..].strip_prefix(' ')?;
        rest.split_whitespace().next()?.parse::<f64>().ok()
    });
    values.reduce(|one, other| if one >= other || one.is_nan() { one } else { other })
}

fn ends(certificate: &[u8]) -> Option<i64> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    Some(certificate.validity().not_after.timestamp() * 1000)
}

fn unreachable(error: &dyn Error) -> String {
    format!("cannot be reached: {}", cause(error))
}

/// The innermost reason says most, such as "Connection refused". Its number says nothing to readers.
pub(crate) fn cause(error: &dyn Error) -> String {
    let own = || error.to_string().split(" (os error").next().unwrap_or_default().to_owned();
    error.source().map_or_else(own, cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_number_of_a_name_counts() {
        let page = "# HELP load is high\nload{cpu=\"0\"} 3 1700000000\nload{cpu=\"1 }\"} 7.5\nload_5 99\nidle 1\n";
        assert_eq!(highest(page, "load"), Some(7.5));
        assert_eq!(highest(page, "load{cpu=\"0\"}"), Some(3.0));
        assert_eq!(highest(page, "idle"), Some(1.0));
        assert_eq!(highest(page, "loa"), None);
    }
}
