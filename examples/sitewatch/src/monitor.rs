//! Checks every site on a schedule, with a limit on the checks that run at once.
//!
//! Each site has its own job, so there is no round that has to wait for its slowest site. A job
//! hands over one result before it starts the next check, so the results of a site stay in order.
//! If a job falls behind, the scheduler skips the times that it has missed.

use std::sync::Arc;
use std::time::Instant;

use batcher::Batcher;
use chrono::Utc;
use metrics::SECONDS;
use reqwest::Client;
use scheduler::Scheduler;
use semaphore::Semaphore;
use shutdown::Shutdown;

use crate::board::Board;
use crate::history::{Check, Update};
use crate::probe;

/// What the jobs of all sites share.
#[derive(Debug)]
pub(crate) struct Monitor {
    pub(crate) client: Client,
    pub(crate) permits: Semaphore,
    pub(crate) board: Arc<Board>,
    pub(crate) results: Batcher<Update>,
    pub(crate) shutdown: Shutdown,
}

impl Monitor {
    /// Starts a job for each site. The monitor is dropped when the last job ends.
    pub(crate) fn start(self) -> Scheduler {
        let monitor = Arc::new(self);
        let config = &monitor.board.config;
        let mut jobs = Scheduler::new();
        for site in 0..config.sites.len() {
            let monitor = Arc::clone(&monitor);
            jobs.every(config.every, move || Arc::clone(&monitor).run_once(site));
        }
        jobs
    }

    async fn run_once(self: Arc<Self>, site: usize) {
        // Shutdown cancels a check in progress, which then says nothing about the site.
        let Some(check) = self.shutdown.run(self.check(site)).await else { return };

        // This waits while the batcher is full, so a slow disk slows down the checks. It fails only
        // if the recorder has failed, which stops the program.
        let _ = self.results.add(Update { site, check }).await;
    }

    async fn check(&self, site: usize) -> Check {
        let Board { config, metrics, .. } = &*self.board;
        let due = Instant::now();
        let _permit = self.permits.acquire().await;
        let waits = metrics.histogram("sitewatch_permit_wait_seconds", &[], &SECONDS);
        waits.observe(due.elapsed().as_secs_f64());

        // The timeout starts only now. If it included the wait for a permit, an overloaded monitor
        // would report healthy sites as down.
        let outcome = probe::check(&self.client, &config.sites[site], config.timeout).await;
        Check { at: Utc::now().timestamp_millis(), outcome }
    }
}
