//! Monitors jobs that call sitewatch, and raises the alarm when one stays silent.
//!
//! The failure detector does not count time in which sitewatch was paused, since no heartbeat
//! could have arrived then. The silence so far is stored with every check, so frequent restarts
//! cannot postpone the alarm forever.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use failure_detector::Detector;
use scheduler::Scheduler;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Mutex, oneshot};

use crate::config::Site;
use crate::history::{History, Outcome};
use crate::monitor::Monitor;
use crate::text;

/// The jobs, by the hash of their secret. Comparing hashes reveals nothing through its timing.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    jobs: HashMap<Vec<u8>, Arc<Mutex<Job>>>,
}

/// Its lock is held while a result is recorded, so an alarm cannot overtake a later heartbeat.
#[derive(Debug)]
struct Job {
    monitor: Monitor,
    detector: Detector<()>,
    /// The detector's clock stood at `earlier_silence` at this instant.
    start: Instant,
    earlier_silence: Duration,
    last_heartbeat: Duration,
    last_check: Duration,
    is_suspected: bool,
}

impl Heartbeats {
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
        // Advancing the empty detector first keeps it from taking the silence for a pause.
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
        // The detector must be asked at least four times per timeout.
        scheduler.every(site.every.min(site.silence / 5), move || {
            let job = Arc::clone(&job);
            async move { job.lock().await.check().await }
        });
    }

    /// Records a heartbeat and returns whether it was stored, or `None` for an unknown secret.
    pub(crate) async fn receive(&self, secret: &str) -> Option<bool> {
        let job = Arc::clone(self.jobs.get(&Sha256::digest(secret).to_vec())?);
        // In its own task, the update is completed even if the client disconnects.
        let task = tokio::spawn(async move {
            let is_stored = job.lock().await.beat().await;
            is_stored.await.unwrap_or(false)
        });
        Some(task.await.unwrap_or(false))
    }
}

impl Job {
    async fn beat(&mut self) -> oneshot::Receiver<bool> {
        self.last_heartbeat = self.clock();
        self.detector.heartbeat((), self.last_heartbeat);
        self.is_suspected = false;
        self.monitor.record(Outcome { value: Some(0.0), ..Outcome::default() }, true).await
    }

    async fn check(&mut self) {
        let now = self.clock();
        let suspects = self.detector.check(now);
        self.is_suspected |= !suspects.is_empty();

        // A pause that the detector forgives must not be stored as silence either.
        let pause = now.saturating_sub(self.last_check + self.monitor.site().silence / 4);
        self.last_check = now;
        self.last_heartbeat = now.min(self.last_heartbeat + pause);
        let silence = now.saturating_sub(self.last_heartbeat);
        let mut outcome = Outcome { value: Some(silence.as_secs_f64()), ..Outcome::default() };
        if self.is_suspected {
            let limit = text::duration(self.monitor.site().silence.as_millis() as i64);
            outcome.problem = Some(format!("no heartbeat for {limit}"));
        }
        drop(self.monitor.record(outcome, false).await);
    }

    fn clock(&self) -> Duration {
        self.earlier_silence + self.start.elapsed()
    }
}
