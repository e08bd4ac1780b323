//! A receiver, with its own queue, its own limits and its own workers.
//!
//! Receivers share nothing that one of them could use up. This is called a *bulkhead*. With one
//! queue for all, the workers would sooner or later all hold messages for the slowest receiver.

use std::collections::VecDeque;
use std::fs::{DirBuilder, OpenOptions};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use job_queue::database::{self, JobQueue, Options, Policy, Priority, Stats};
use parking_lot::Mutex;
use semaphore::Semaphore;
use shutdown::Shutdown;
use tokio::time::{Instant, timeout};

use crate::config::{Location, ReceiverConfig};
use crate::endpoint::{Attempt, Endpoint};
use crate::message::Message;

/// After a crash, the messages that the workers held come back after about this long.
const LEASE: Duration = Duration::from_secs(10);
/// How long the ID of a delivered message is remembered, so that a repeated request is ignored.
const ID_RETENTION: Duration = Duration::from_hours(24);
/// The number of incoming requests for one receiver whose bodies may be in memory at once.
const INCOMING_REQUESTS: usize = 100;
const MONITOR_INTERVAL: Duration = Duration::from_millis(500);
/// The number of attempts that the page shows for each receiver.
const RECENT_ATTEMPTS: usize = 4;

pub(crate) struct Receiver {
    pub(crate) name: String,
    pub(crate) workers: usize,
    pub(crate) queue: JobQueue<Message>,
    pub(crate) endpoint: Endpoint,
    /// Each request that submits a message holds one permit.
    pub(crate) incoming: Semaphore,
    capacity: u64,
    status: Mutex<Status>,
}

/// What this process last saw of a receiver. Unlike the queue, it does not survive a restart.
#[derive(Clone, Default)]
pub(crate) struct Status {
    pub(crate) stats: Stats,
    /// Whether the last try to update `stats` failed.
    pub(crate) is_queue_unavailable: bool,
    /// The newest comes first.
    pub(crate) recent: VecDeque<Report>,
}

/// An attempt, and the message that it was for.
#[derive(Clone)]
pub(crate) struct Report {
    pub(crate) id: String,
    pub(crate) ordering_key: Option<String>,
    pub(crate) attempt: Attempt,
}

impl Receiver {
    /// Opens the receiver's queue, and creates it if it is missing.
    pub(crate) async fn open(location: &Location, config: &ReceiverConfig) -> anyhow::Result<Self> {
        let name = config.name.clone();
        let url = match location {
            Location::Folder(folder) => create_sqlite_file(folder, &name)?,
            Location::Postgres(url) => url.clone(),
        };
        let policy = Policy {
            lease: LEASE,
            max_attempts: config.max_attempts,
            retry_delay: config.retry_delay,
            key_retention: ID_RETENTION,
        };
        let queue = JobQueue::open(&url, &format!("courier_{name}"), policy).await?;
        let status = Status { stats: queue.stats().await?, ..Status::default() };
        Ok(Self {
            name,
            workers: config.workers,
            queue,
            endpoint: Endpoint::new(config)?,
            incoming: Semaphore::new(INCOMING_REQUESTS),
            capacity: config.capacity,
            status: Mutex::new(status),
        })
    }

    /// Adds a message, unless the queue knows its ID. After `Ok`, it survives a crash.
    ///
    /// The queue hands out one message of each ordering key at a time. The later ones wait in the
    /// database and occupy no worker, so a slow key does not delay the other keys.
    pub(crate) async fn push(
        &self,
        message: Message,
        ordering_key: Option<String>,
    ) -> database::Result<()> {
        let idempotency_key = Some(message.id.clone());
        let options = Options { idempotency_key, ordering_key, ..Priority::Normal.into() };
        self.queue.push(options, message).await
    }

    /// Returns whether the queue had reached its capacity when the monitor last counted it.
    pub(crate) fn is_full(&self) -> bool {
        let stats = self.status.lock().stats;
        stats.length + stats.dead_letters >= self.capacity
    }

    pub(crate) fn status(&self) -> Status {
        self.status.lock().clone()
    }

    /// Remembers an attempt for the page.
    pub(crate) fn record(&self, report: Report) {
        let mut status = self.status.lock();
        status.recent.push_front(report);
        status.recent.truncate(RECENT_ATTEMPTS);
    }

    /// Counts the messages in the queue at every interval, until shutdown.
    ///
    /// The page and `is_full` read the result, so neither has to wait for the database.
    pub(crate) async fn monitor(self: Arc<Self>, shutdown: Shutdown) {
        while !shutdown.is_stopping() {
            let start = Instant::now();
            shutdown.run(self.update_stats()).await;

            // Counting a long queue is slow and holds up its other calls, so it gets at most a
            // tenth of the time. The limit applies after an outage, when the call took very long.
            let pause = (9 * start.elapsed()).clamp(MONITOR_INTERVAL, 10 * MONITOR_INTERVAL);
            let _ = timeout(pause, shutdown.stopped()).await;
        }
    }

    async fn update_stats(&self) {
        let stats = match self.queue.stats().await {
            Ok(stats) => stats,
            Err(error) => {
                tracing::error!(receiver = self.name, "the queue is unavailable: {error}");
                self.status.lock().is_queue_unavailable = true;
                return;
            }
        };

        let mut status = self.status.lock();
        let new_dead_letters = stats.dead_letters.saturating_sub(status.stats.dead_letters);
        status.stats = stats;
        status.is_queue_unavailable = false;
        drop(status);

        if new_dead_letters > 0 {
            let count = new_dead_letters;
            tracing::error!(receiver = self.name, count, "messages have used up their attempts");
        }
    }
}

/// Creates a file that only its owner can read, unless it exists, and returns its URL.
///
/// SQLite allows one writer per file, so a shared file would let a busy receiver delay the others.
/// It gives its own extra files the permissions of this one.
fn create_sqlite_file(folder: &Path, name: &str) -> anyhow::Result<String> {
    let mut folder_options = DirBuilder::new();
    let mut file_options = OpenOptions::new();
    #[cfg(unix)]
    {
        use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
        folder_options.mode(0o700);
        file_options.mode(0o600);
    }

    let created = folder_options.recursive(true).create(folder);
    created.with_context(|| format!("cannot create the folder {}", folder.display()))?;
    let file = folder.join(format!("{name}.db"));
    let created = file_options.create(true).append(true).open(&file);
    created.with_context(|| format!("cannot create {}", file.display()))?;
    Ok(format!("sqlite:{}", file.display()))
}
