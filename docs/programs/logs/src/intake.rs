//! Collects the entries of all sources into batches, and writes each batch to the store.
//!
//! All sources share one batcher. While the disk is busy it fills up and they wait (backpressure).

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use batcher::{Batcher, Batches, Limits, batcher};
use metrics::Metrics;
use parking_lot::Mutex;
use shutdown::Shutdown;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::entry::Entry;
use crate::level::Level;
use crate::store::{Chunk, Store};

/// One batch is one write and one `fsync`.
const LIMITS: Limits = Limits { items: 10_000, bytes: 1 << 20, age: Duration::from_millis(50) };
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The state that all parts of the program share.
#[derive(Debug)]
pub(crate) struct Logs {
    pub(crate) store: Store,
    /// Why nothing can be stored at the moment.
    pub(crate) problem: Mutex<Option<String>>,
    /// The number of warnings about missing input since the program started.
    pub(crate) warnings: AtomicU64,
    pub(crate) metrics: Metrics,
    pub(crate) shutdown: Shutdown,
}

/// A source's handle for storing entries.
#[derive(Clone, Debug)]
pub(crate) struct Intake {
    batcher: Batcher<Item>,
    runtime: Handle,
    pub(crate) logs: Arc<Logs>,
}

#[derive(Debug)]
struct Item {
    chunk: Chunk,
    /// Tells a source that is waiting for it that the chunk is on the disk.
    stored: Option<oneshot::Sender<()>>,
}

impl Intake {
    /// Starts the task that writes to the store. It ends when the last `Intake` is dropped.
    pub(crate) fn start(store: Store, shutdown: &Shutdown) -> Self {
        let (batcher, batches) = batcher(LIMITS, |item: &Item| item.chunk.size());
        let logs = Arc::new(Logs {
            store,
            problem: Mutex::new(None),
            warnings: AtomicU64::new(0),
            metrics: Metrics::default(),
            shutdown: shutdown.clone(),
        });
        shutdown.spawn("the store", write_batches(Arc::clone(&logs), batches));
        Self { batcher, runtime: Handle::current(), logs }
    }

    /// Queues a chunk, waiting while the queue is full.
    ///
    /// Trailing whitespace is removed from the entries, and blank ones are dropped.
    pub(crate) async fn add(&self, mut chunk: Chunk) {
        for entry in &mut chunk.entries {
            entry.text.truncate(entry.text.trim_end().len());
        }
        chunk.entries.retain(|entry| !entry.text.is_empty());
        if !chunk.entries.is_empty() || chunk.update.is_some() {
            // This fails only if the program stops while the disk is full.
            let _ = self.batcher.add(Item { chunk, stored: None }).await;
        }
    }

    /// Stores entries, and returns once they are on the disk.
    ///
    /// If the program stops first, this never returns, so the caller cannot acknowledge them.
    pub(crate) async fn store(&self, entries: Vec<Entry>) {
        let (sender, stored) = oneshot::channel();
        let item = Item { chunk: Chunk { entries, update: None }, stored: Some(sender) };
        // If this fails, the item is dropped with its sender, which the wait below detects.
        let _ = self.batcher.add(item).await;
        if stored.await.is_err() {
            pending::<()>().await;
        }
    }

    pub(crate) fn add_blocking(&self, chunk: Chunk) {
        self.runtime.block_on(self.add(chunk));
    }

    /// Stores a message from this program. The page links to those that are warnings.
    pub(crate) fn report_blocking(&self, level: Level, text: &str) {
        if level >= Level::Warn {
            self.logs.warnings.fetch_add(1, Ordering::Relaxed);
        }
        let entry = Entry { level, ..Entry::new(&"from=logs".into(), text, None) };
        self.add_blocking(Chunk { entries: vec![entry], update: None });
    }
}

/// Stores each batch, and then tells the sources that are waiting for it.
async fn write_batches(logs: Arc<Logs>, mut batches: Batches<Item>) {
    // An empty batch completes a recovery that had to wait for disk space.
    let is_recovered = logs.store.progress().is_some();
    let mut next = if is_recovered { batches.next().await } else { Some(Vec::new()) };
    while let Some(items) = next {
        let (batch, waiting): (Vec<_>, Vec<_>) =
            items.into_iter().map(|item| (item.chunk, item.stored)).unzip();
        let is_stored = append_with_retries(&logs, &batch).await;
        if !is_stored {
            return;
        }
        for stored in waiting.into_iter().flatten() {
            let _ = stored.send(());
        }
        count_lines(&logs.metrics, &batch);
        next = batches.next().await;
    }
}

/// Stores a batch, retrying after errors. Returns false if the program stops first.
///
/// While this retries, the batcher fills up and the sources stop reading.
async fn append_with_retries(logs: &Logs, batch: &[Chunk]) -> bool {
    while let Err(error) = block_in_place(|| logs.store.append(batch)) {
        let previous = logs.problem.lock().replace(format!("{error:#}"));
        if previous.is_none() {
            eprintln!("cannot store lines, retrying: {error:#}");
        }
        let is_stopping = timeout(RETRY_INTERVAL, logs.shutdown.stopped()).await.is_ok();
        if is_stopping {
            return false;
        }
    }
    *logs.problem.lock() = None;
    true
}

fn count_lines(metrics: &Metrics, batch: &[Chunk]) {
    for level in Level::ALL {
        let entries = batch.iter().flat_map(|chunk| &chunk.entries);
        let count = entries.filter(|entry| entry.level == level).count();
        metrics.counter("lines_total", &[("level", level.name())]).add(count as u64);
    }
}
