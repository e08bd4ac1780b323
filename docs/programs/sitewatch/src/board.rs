//! The state that the page shows, and the task that stores and publishes its changes.
//!
//! A result is shown only after it has been stored, so what was shown survives a crash. If the
//! store fails or hangs, results are shown anyway and written later. The backlog is bounded,
//! because it holds at most one record for each slot.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::Context as _;
use batcher::Batches;
use deadline::Deadline;
use metrics::Metrics;
use parking_lot::RwLock;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::config::{Config, Site};
use crate::history::{History, Record};
use crate::page;
use crate::store::{Row, Store};
use crate::text::log;

const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A large backlog is written in pieces, each of which fits into the timeout.
const MAX_ROWS_PER_WRITE: usize = 2_000;

#[derive(Debug)]
pub(crate) struct Board {
    pub(crate) title: String,
    pub(crate) sites: Vec<Site>,
    /// The histories, in the order of `sites`. Only `store_and_show` changes them.
    pub(crate) histories: RwLock<Vec<History>>,
    pub(crate) live: live_page::Board,
    pub(crate) is_writable: AtomicBool,
    pub(crate) metrics: Metrics,
}

/// The records that one check has changed.
#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) site: usize,
    pub(crate) records: Vec<Record>,
    /// Receives whether the records were stored.
    pub(crate) stored: oneshot::Sender<bool>,
}

/// The records that are not stored yet, by the site's index and the record's slot in its history.
type Backlog = BTreeMap<(usize, i64), Record>;

impl Board {
    pub(crate) async fn load(config: &Config, store: &mut Store) -> anyhow::Result<Self> {
        let mut histories = Vec::new();
        for site in &config.sites {
            let history = store.read(&site.history_key()).await;
            let history =
                history.with_context(|| format!("cannot read {}'s history", site.name))?;
            histories.push(history);
        }
        let board = Self {
            title: config.title.clone(),
            sites: config.sites.clone(),
            histories: RwLock::new(histories),
            live: live_page::Board::default(),
            is_writable: AtomicBool::new(true),
            metrics: Metrics::default(),
        };
        board.live.show(page::parts(&board));
        Ok(board)
    }

    /// Stores each batch of updates and then shows it, until all producers of updates are gone.
    pub(crate) async fn store_and_show(
        self: Arc<Self>,
        mut store: Store,
        mut batches: Batches<Update>,
    ) {
        let mut backlog = Backlog::new();
        while let Some(batch) = next_batch(&mut batches, &backlog).await {
            self.process(batch, &mut store, &mut backlog).await;
        }
        // After the last batch, the backlog gets one more attempt.
        self.process(Vec::new(), &mut store, &mut backlog).await;
    }

    /// Tries to store a batch together with the backlog, and then shows the batch in any case.
    async fn process(&self, batch: Vec<Update>, store: &mut Store, backlog: &mut Backlog) {
        for update in &batch {
            for record in &update.records {
                backlog.insert((update.site, record.slot()), record.clone());
            }
        }
        let result = self.write(store, backlog).await;
        self.update_writable(&result);
        self.show(batch, result.is_ok());
    }

    /// Records the result of a write for the health check, and logs a change.
    fn update_writable(&self, result: &anyhow::Result<()>) {
        let was_writable = self.is_writable.swap(result.is_ok(), Relaxed);
        match result {
            Err(error) if was_writable => log(&format!("cannot write the history: {error}")),
            Ok(()) if !was_writable => log("the history is being written again"),
            _ => {}
        }
    }

    /// Applies the updates to the histories, answers their senders, and refreshes the page.
    fn show(&self, batch: Vec<Update>, is_stored: bool) {
        for update in batch {
            let history = &mut self.histories.write()[update.site];
            for record in update.records {
                history.insert(record);
            }
            let _ = update.stored.send(is_stored);
        }
        self.live.show(page::parts(self));
    }

    /// Writes the backlog piece by piece, and removes each piece once it is stored.
    async fn write(&self, store: &mut Store, backlog: &mut Backlog) -> anyhow::Result<()> {
        let keys: Vec<String> = self.sites.iter().map(Site::history_key).collect();
        while !backlog.is_empty() {
            let piece = backlog.iter().take(MAX_ROWS_PER_WRITE);
            let rows: Vec<Row<'_>> =
                piece.map(|((site, _), record)| Row { site: &keys[*site], record }).collect();
            Deadline::after(WRITE_TIMEOUT).run(store.write(&rows)).await??;

            let written = rows.len();
            let was_new = mem::take(&mut store.is_new);
            if was_new {
                // The tables were just recreated, so the whole history must be written again. The
                // piece stays in the backlog, or older records from memory would overwrite it.
                self.add_all_records(backlog);
            } else {
                for _ in 0..written {
                    backlog.pop_first();
                }
            }
        }
        Ok(())
    }

    /// Adds every record in memory to the backlog, unless that has a newer one for the same slot.
    fn add_all_records(&self, backlog: &mut Backlog) {
        for (site, history) in self.histories.read().iter().enumerate() {
            for record in history.records() {
                backlog.entry((site, record.slot())).or_insert_with(|| record.clone());
            }
        }
    }
}

/// Waits for a batch, or returns an empty one when it is time to retry the backlog.
async fn next_batch(batches: &mut Batches<Update>, backlog: &Backlog) -> Option<Vec<Update>> {
    if backlog.is_empty() {
        return batches.next().await;
    }
    timeout(RETRY_INTERVAL, batches.next()).await.unwrap_or(Some(Vec::new()))
}
