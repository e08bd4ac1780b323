//! The one task that writes: it stores each batch of results, and only then makes it known.
//!
//! Because of that order, whatever a visitor or the webhook has seen survives a crash. The recorder
//! waits for the disk, but never for a visitor or for the webhook.

use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use batcher::Batches;
use metrics::SECONDS;
use tokio::sync::watch;
use tokio::task::block_in_place;

use crate::board::Board;
use crate::history::Update;
use crate::store::Store;

#[derive(Debug)]
pub(crate) struct Recorder {
    pub(crate) store: Store,
    pub(crate) board: Arc<Board>,
    /// The names of the sites that are down, for the task that sends alerts.
    pub(crate) down: watch::Sender<Vec<String>>,
}

impl Recorder {
    /// Records batches until all jobs have ended and the batcher is empty, or until the disk fails.
    pub(crate) async fn run(self, mut batches: Batches<Update>) -> anyhow::Result<()> {
        while let Some(batch) = batches.next().await {
            // `block_in_place` moves this thread's other tasks to another thread during the sync.
            block_in_place(|| self.record(batch)).context("cannot write the history")?;
        }
        Ok(())
    }

    fn record(&self, batch: Vec<Update>) -> anyhow::Result<()> {
        let metrics = &self.board.metrics;
        let start = Instant::now();
        let first_sequence = self.store.append(&batch)?;
        let writes = metrics.histogram("sitewatch_write_seconds", &[], &SECONDS);
        writes.observe(start.elapsed().as_secs_f64());
        metrics.counter("sitewatch_checks_total", &[]).add(batch.len() as u64);

        self.board.show(first_sequence, batch);

        // This is the only sender, so the value cannot change between the comparison and the send.
        let down = self.board.down_sites();
        if *self.down.borrow() != down {
            self.down.send_replace(down);
        }

        // All sites have the same interval, so none holds on to a much older part of the log.
        self.store.release(self.board.oldest_sequence())
    }
}
