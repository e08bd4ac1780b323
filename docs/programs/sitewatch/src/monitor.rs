//! Schedules the checks of each site, and passes their results on to the alerts and the board.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use batcher::Batcher;
use chrono::Local;
use reqwest::Url;
use scheduler::Scheduler;
use semaphore::Semaphore;
use shutdown::Shutdown;
use tokio::sync::{Mutex, oneshot};
use tokio::time::timeout;

use crate::alerts::Alerts;
use crate::board::{Board, Update};
use crate::config::Site;
use crate::heartbeat::Heartbeats;
use crate::history::{DAY, History, Outcome, now};
use crate::probe::{self, Clients};
use crate::tracker::{Status, Tracker};

/// The number of consecutive failed probes that make an incident, unless the site sets its own.
const DEFAULT_FAILURES: u32 = 3;
/// After a failure, a site is checked again within this time, whatever its schedule.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
/// How many milliseconds before its expiry a certificate causes an alert.
const CERTIFICATE_WARNING: i64 = 14 * DAY;

/// What the monitors of all sites share.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) clients: Clients,
    pub(crate) permits: Semaphore,
    pub(crate) alerts: Alerts,
    pub(crate) board: Arc<Board>,
    pub(crate) updates: Batcher<Update>,
    pub(crate) shutdown: Shutdown,
}

/// Records the results of one site.
#[derive(Debug)]
pub(crate) struct Monitor {
    context: Arc<Context>,
    index: usize,
    tracker: Tracker,
}

/// Where a result comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Probe,
    Heartbeat,
    /// The periodic check for missing heartbeats. Passing it does not prove that a job is back.
    SilenceCheck,
}

/// Adds a job for each site, and returns the sites that wait for heartbeats.
pub(crate) fn start(context: &Arc<Context>, jobs: &mut Scheduler) -> anyhow::Result<Heartbeats> {
    let mut heartbeats = Heartbeats::default();
    for (index, site) in context.board.sites.iter().enumerate() {
        let history = &context.board.histories.read()[index];
        let threshold = if site.heartbeat.is_some() { 1 } else { DEFAULT_FAILURES };
        let tracker = Tracker::new(site.failures.unwrap_or(threshold), history);
        let monitor = Monitor { context: Arc::clone(context), index, tracker };
        // Register both counters at zero, or Prometheus would miss their first increment.
        monitor.counter("up");
        monitor.counter("down");

        match site.url.clone() {
            Some(url) => schedule_probes(context, site, url, history, monitor, jobs)?,
            None => heartbeats.add(site, history, monitor, jobs),
        }
    }
    Ok(heartbeats)
}

/// Adds the job that checks a site's URL, at its interval or on its cron schedule.
fn schedule_probes(
    context: &Context,
    site: &Site,
    url: Url,
    history: &History,
    monitor: Monitor,
    jobs: &mut Scheduler,
) -> anyhow::Result<()> {
    let monitor = Arc::new(Mutex::new(monitor));
    let job = move || {
        let monitor = Arc::clone(&monitor);
        let url = url.clone();
        async move { monitor.lock().await.check_until_up(&url).await }
    };
    let Some(cron) = &site.cron else {
        jobs.every(site.every, job);
        return Ok(());
    };

    // A site that was failing is checked at once, because its next cron time may be far away.
    // The outboxes are consulted too, because the history misses a failure if the disk was full.
    let failed = history.last_check.as_ref().is_some_and(|last| last.outcome.problem.is_some());
    if failed || context.alerts.is_down(&site.name) {
        context.shutdown.spawn("a check after a restart", job());
    }
    jobs.cron(cron, Local::now, job).with_context(|| site.name.clone())?;
    Ok(())
}

impl Monitor {
    pub(crate) fn site(&self) -> &Site {
        &self.context.board.sites[self.index]
    }

    /// Records a result. The returned channel receives whether it was stored.
    ///
    /// The alerts are saved first, so an incident that is on the page is also in every outbox.
    pub(crate) async fn record(
        &mut self,
        outcome: Outcome,
        source: Source,
    ) -> oneshot::Receiver<bool> {
        self.counter(if outcome.problem.is_none() { "up" } else { "down" }).add(1);
        let (status, records) =
            self.tracker.add(outcome, &self.context.board.histories.read()[self.index]);

        let Context { alerts, updates, .. } = &*self.context;
        let name = &self.site().name;
        let proves_recovery = source != Source::SilenceCheck;
        match status {
            Status::Down { problem } => alerts.down(name, &problem).await,
            Status::Up { downtime } if proves_recovery => alerts.up(name, downtime).await,
            Status::Up { .. } | Status::Unsure => {}
        }

        let (stored, is_stored) = oneshot::channel();
        // This fails only if the board's task has panicked, which stops the program.
        let _ = updates.add(Update { site: self.index, records, stored }).await;
        is_stored
    }

    /// Checks the site and records the result.
    ///
    /// If the next scheduled check may be more than [`RECHECK_INTERVAL`] away, a failed check is
    /// repeated until it succeeds.
    async fn check_until_up(&mut self, url: &Url) {
        let shutdown = self.context.shutdown.clone();
        let every = self.site().every;
        let is_slow = self.site().cron.is_some() || every > RECHECK_INTERVAL;
        while let Some(outcome) = shutdown.run(self.check(url)).await {
            let is_up = outcome.problem.is_none();
            if let Some(expiry) = outcome.certificate_expiry {
                self.watch_certificate(expiry).await;
            }
            // Dropping the returned channel skips the wait until the result is stored.
            drop(self.record(outcome, Source::Probe).await);
            if is_up || !is_slow {
                return;
            }
            // This sleeps until the next attempt, but wakes up early at shutdown.
            let _ = timeout(every.min(RECHECK_INTERVAL), shutdown.stopped()).await;
        }
    }

    async fn check(&self, url: &Url) -> Outcome {
        let Context { permits, clients, board, .. } = &*self.context;
        let _permit = permits.acquire().await;
        let start = Instant::now();
        let outcome = probe::check(clients, self.site(), url).await;

        let labels = [("site", self.site().name.as_str())];
        let seconds =
            board.metrics.histogram("sitewatch_check_seconds", &labels, &metrics::SECONDS);
        seconds.observe(start.elapsed().as_secs_f64());
        outcome
    }

    /// Updates the certificate's metric, and raises an alert if the certificate expires soon.
    async fn watch_certificate(&self, expiry: i64) {
        let Context { alerts, board, .. } = &*self.context;
        let name = self.site().name.as_str();
        let remaining = expiry - now();
        let days = board.metrics.gauge("sitewatch_certificate_days", &[("site", name)]);
        days.set((remaining / DAY) as f64);
        if remaining < CERTIFICATE_WARNING {
            alerts.certificate_expires(name, expiry).await;
        }
    }

    fn counter(&self, result: &str) -> metrics::Counter {
        let labels = [("result", result), ("site", &self.site().name)];
        self.context.board.metrics.counter("sitewatch_checks_total", &labels)
    }
}
