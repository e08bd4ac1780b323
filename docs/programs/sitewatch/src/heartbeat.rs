//! Monitors external jobs that send heartbeats, and raises an alert when the heartbeats stop.
//!
//! The failure detector does not count time in which sitewatch was paused, since no heartbeat
//! could have arrived then. The time since the last heartbeat, called the *silence*, is stored with
//! every check, so frequent restarts cannot postpone the alert forever.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use failure_detector::Detector;
use scheduler::Scheduler;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Mutex, oneshot};

use crate::config::Site;
use crate::history::{History, Outcome};
use crate::monitor::{Monitor, Source};
use crate::text;

/// The jobs, by the hash of their secret. Comparing hashes reveals nothing through its timing.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    jobs: HashMap<Vec<u8>, Arc<Mutex<Job>>>,
}

/// The result of receiving a heartbeat.
#[derive(Debug)]
pub(crate) enum Receipt {
    Stored,
    NotStored,
    UnknownSecret,
}

/// An external job, such as a nightly backup, that is expected to send heartbeats.
///
/// Its lock is held while a result is recorded, so checks and heartbeats are recorded in order.
#[derive(Debug)]
struct Job {
    monitor: Monitor,
    detector: Detector<()>,
    /// When this process began to monitor the job.
    start: Instant,
    /// The silence that had been stored when sitewatch started.
    earlier_silence: Duration,
    /// The time of the last heartbeat, as measured by [`Self::clock`].
    last_heartbeat: Duration,
    /// The time of the last check, as measured by [`Self::clock`].
    last_check: Duration,
    is_suspected: bool,
}

impl Heartbeats {
    /// Starts monitoring a job, continuing with the silence that its history ends with.
    pub(crate) fn add(
        &mut self,
        site: &Site,
        history: &History,
        monitor: Monitor,
        scheduler: &mut Scheduler,
    ) {
        let seconds = history.last_check.as_ref().and_then(|check| check.outcome.value);
        let earlier_silence =
            Duration::try_from_secs_f64(seconds.unwrap_or(0.0)).unwrap_or_default();
        let mut detector = Detector::new(site.silence);
        // Restore the stored silence: the last heartbeat was at time zero, and the clock now reads
        // `earlier_silence`. The check comes first, or that gap would count as a pause.
        detector.check(earlier_silence);
        detector.heartbeat((), Duration::ZERO);
        let job = Arc::new(Mutex::new(Job {
            monitor,
            detector,
            start: Instant::now(),
            earlier_silence,
            last_heartbeat: Duration::ZERO,
            last_check: earlier_silence,
            is_suspected: false,
        }));

        let secret = site.heartbeat.as_deref().expect("a site without a URL has a heartbeat");
        self.jobs.insert(Sha256::digest(secret).to_vec(), Arc::clone(&job));
        // Check at least five times per timeout, because the detector treats a gap of more than a
        // quarter of its timeout as a pause.
        scheduler.every(site.every.min(site.silence / 5), move || {
            let job = Arc::clone(&job);
            async move { job.lock().await.check().await }
        });
    }

    /// Records a heartbeat, and waits until it is stored.
    pub(crate) async fn receive(&self, secret: &str) -> Receipt {
        let hash = Sha256::digest(secret).to_vec();
        let Some(job) = self.jobs.get(&hash).cloned() else { return Receipt::UnknownSecret };

        // In its own task, the update is completed even if the client disconnects.
        let task = tokio::spawn(async move {
            let is_stored = job.lock().await.beat().await;
            is_stored.await.unwrap_or(false)
        });
        let is_stored = task.await.unwrap_or(false);
        if is_stored { Receipt::Stored } else { Receipt::NotStored }
    }
}

impl Job {
    /// Records a heartbeat. The returned channel receives whether it was stored.
    async fn beat(&mut self) -> oneshot::Receiver<bool> {
        self.last_heartbeat = self.clock();
        self.detector.heartbeat((), self.last_heartbeat);
        self.is_suspected = false;
        let no_silence = Outcome { value: Some(0.0), ..Outcome::default() };
        self.monitor.record(no_silence, Source::Heartbeat).await
    }

    /// Records the silence so far, as a failure if the detector suspects the job.
    async fn check(&mut self) {
        let now = self.clock();
        let suspects = self.detector.check(now);
        self.is_suspected |= !suspects.is_empty();

        // The detector takes a gap of over a quarter of its timeout for a pause of sitewatch, and
        // does not count the excess as silence. The stored silence must leave it out too.
        let pause = now.saturating_sub(self.last_check + self.monitor.site().silence / 4);
        self.last_check = now;
        self.last_heartbeat = now.min(self.last_heartbeat + pause);
        let silence = now.saturating_sub(self.last_heartbeat);

        let mut outcome = Outcome { value: Some(silence.as_secs_f64()), ..Outcome::default() };
        if self.is_suspected {
            let limit = text::duration(self.monitor.site().silence.as_millis() as i64);
            outcome.problem = Some(format!("no heartbeat for {limit}"));
        }
        // Dropping the returned channel skips the wait until the result is stored.
        drop(self.monitor.record(outcome, Source::SilenceCheck).await);
    }

    /// Returns the detector's current time, which starts at `earlier_silence` instead of zero.
    fn clock(&self) -> Duration {
        self.earlier_silence + self.start.elapsed()
    }
}
