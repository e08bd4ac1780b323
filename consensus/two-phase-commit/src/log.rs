//! The write-ahead log of a coordinator or an embedded participant.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::{fmt, mem, slice};

use parking_lot::Mutex;

use super::error::{BoxError, ParseError, catch_panic};
use super::protocol::{CoordinatorState, Record, TxId};
use crate::wal::{self, OpenError, Wal};

/// Stores records so that they survive a crash.
///
/// A panic in `force` or `append` counts as a failed write.
pub trait Log: Send + Sync + fmt::Debug {
    /// Returns the stored records, oldest first. This is called once, before anything is written.
    ///
    /// # Errors
    ///
    /// If the log cannot be read.
    fn records(&self) -> Result<Vec<Record>, BoxError>;

    /// Appends records, and blocks until they and all earlier records are durable.
    ///
    /// If the records begin with a [`Record::Snapshot`], a crash must leave all of them or none.
    /// The snapshot replaces all earlier records, and the rest restore the transactions in doubt.
    ///
    /// # Errors
    ///
    /// If the records may not be durable. The log must then reject all further writes.
    fn force(&self, records: &[Record]) -> Result<(), BoxError>;

    /// Appends a record that need not be durable until the next [`force`](Self::force).
    ///
    /// If the write fails, the next `force` reports the error.
    fn append(&self, record: &Record) {
        let _ = self.force(slice::from_ref(record));
    }
}

/// A log that fails permanently at its first error or panic.
///
/// After either, it is unknown which records were stored. A later write must not succeed, because
/// success would mean that all earlier records are durable too.
#[derive(Debug)]
pub(crate) struct FusedLog {
    log: Box<dyn Log>,
    first_error: OnceLock<String>,
}

impl FusedLog {
    pub(crate) fn new(log: impl Log + 'static) -> Self {
        Self { log: Box::new(log), first_error: OnceLock::new() }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.first_error.get().is_some()
    }

    /// Forces the records. Without records, this only reports an earlier failure.
    pub(crate) fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        self.write(|| if records.is_empty() { Ok(()) } else { self.log.force(records) })
    }

    pub(crate) fn append(&self, record: &Record) {
        // The next `force` reports the error.
        let _ = self.write(|| {
            self.log.append(record);
            Ok(())
        });
    }

    fn write(&self, call: impl FnOnce() -> Result<(), BoxError>) -> Result<(), BoxError> {
        if let Some(message) = self.first_error.get() {
            return Err(message.as_str().into());
        }

        let result = catch_panic(call);
        if let Err(error) = &result {
            tracing::error!(%error, "the log failed");
            let _ = self.first_error.set(error.to_string());
        }
        result
    }
}

/// Rebuilds a coordinator's state from its log, and records the start of the new epoch.
pub(crate) fn recover_coordinator(log: &impl Log) -> Result<CoordinatorState, BoxError> {
    // `RandomState` is seeded randomly, so this yields a random number without a dependency.
    let new_id = RandomState::new().hash_one("two-phase commit");
    let state = CoordinatorState::recover(log.records()?, new_id)?;
    log.force(&[Record::Opened(state.first_tx())])?;
    Ok(state)
}

/// A log in memory, for tests. Clones share their records, so a clone can simulate a restart.
#[derive(Clone, Debug, Default)]
pub struct MemoryLog {
    records: Arc<Mutex<VecDeque<Record>>>,
}

impl Log for MemoryLog {
    fn records(&self) -> Result<Vec<Record>, BoxError> {
        Ok(self.records.lock().iter().cloned().collect())
    }

    fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        let mut stored = self.records.lock();
        for record in records {
            match record {
                Record::Snapshot(_) => {
                    stored.clear();
                    stored.push_back(record.clone());
                }
                // An end record cancels its commit record, so neither is kept.
                Record::Ended(ended) => {
                    let is_commit =
                        |old: &Record| matches!(old, Record::Committed(tx, _) if tx == ended);
                    if let Some(index) = stored.iter().position(is_commit) {
                        stored.remove(index);
                    }
                }
                _ => stored.push_back(record.clone()),
            }
        }
        Ok(())
    }
}

/// A log on disk, built on a [`Wal`]. Concurrent writers share one sync (group commit).
///
/// Records that recovery does not need are deleted from time to time.
pub struct DiskLog {
    wal: Wal,
    /// The records that were read on opening, until `records` hands them out.
    recovered: Mutex<Vec<Record>>,
    retention: Mutex<Retention>,
}

/// Tracks how much of a coordinator's log recovery still needs.
#[derive(Debug, Default)]
struct Retention {
    /// The highest sequence number that is known to be in the log.
    last_sequence: u64,
    /// For each transaction that has not ended, a lower bound on its commit record's sequence
    /// number. The exact number is not known until the write returns.
    open_commits: BTreeMap<TxId, u64>,
    ended_since_truncation: usize,
}

/// A coordinator's log is truncated whenever this many transactions have ended.
const TRUNCATION_INTERVAL: usize = 10_000;

/// The version of the records' encoding. It is stored as the log's ID, which the [`Wal`] writes to
/// every file and checks before it changes anything.
const FORMAT_VERSION: u64 = 1;

// These two numbers are part of the format.
const KIND_ORDINARY: u8 = 1;
const KIND_OPENED: u8 = 2;

impl DiskLog {
    /// Opens the log in a directory of its own, which is created if necessary.
    ///
    /// If the log ends with a [torn write](wal::TornWrite), that is removed and logged as a warning.
    ///
    /// # Errors
    ///
    /// If the log is already open, is corrupt, has an unknown format version, or cannot
    /// be accessed.
    pub fn open(directory: impl AsRef<Path>) -> Result<Self, BoxError> {
        let mut retention = Retention::default();
        let mut decoded = Vec::new();

        // A snapshot is a single record, so records may be as large as 256 MiB.
        let options = wal::Options { max_record: 1 << 28, ..wal::Options::new(FORMAT_VERSION) };
        let opened = Wal::open(&directory, &options, |entry: wal::Entry<'_>| {
            let record = decode(entry.body);
            retention.last_sequence = entry.sequence;
            if let Ok(record) = &record {
                retention.track(record);
            }
            decoded.push(record);
        });
        let (wal, recovery) = opened.map_err(describe)?;
        if let Some(torn_write) = recovery.torn_write {
            tracing::warn!(directory = %directory.as_ref().display(), "{torn_write}");
        }

        let recovered = decoded.into_iter().collect::<Result<_, _>>()?;
        Ok(Self { wal, recovered: Mutex::new(recovered), retention: Mutex::new(retention) })
    }
}

impl Log for DiskLog {
    fn records(&self) -> Result<Vec<Record>, BoxError> {
        Ok(mem::take(&mut self.recovered.lock()))
    }

    fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        // Commit records are tracked before they are written. Otherwise another thread could
        // truncate the log past them in between.
        for record in records {
            self.retention.lock().track(record);
        }

        let texts: Vec<String> = records.iter().map(Record::to_string).collect();
        let wal_records: Vec<_> =
            records.iter().zip(&texts).map(|(record, text)| wal_record(record, text)).collect();
        let last_sequence = self.wal.force(&wal_records)?;

        let mut retention = self.retention.lock();
        retention.last_sequence = retention.last_sequence.max(last_sequence);
        let keep_from = match records.first() {
            Some(Record::Snapshot(_)) => Some(last_sequence + 1 - records.len() as u64),
            _ => retention.take_truncation_point(),
        };
        drop(retention);

        if let Some(sequence) = keep_from {
            self.wal.release(sequence)?;
        }
        Ok(())
    }

    fn append(&self, record: &Record) {
        let text = record.to_string();
        let _ = self.wal.append_lazy(&[wal_record(record, &text)]);
        self.retention.lock().track(record);
    }
}

impl fmt::Debug for DiskLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskLog").field("retention", &self.retention).finish_non_exhaustive()
    }
}

impl Retention {
    fn track(&mut self, record: &Record) {
        match record {
            Record::Committed(tx, _) => {
                self.open_commits.insert(*tx, self.last_sequence);
            }
            Record::Ended(tx) => {
                self.open_commits.remove(tx);
                self.ended_since_truncation += 1;
            }
            _ => {}
        }
    }

    /// Returns the oldest sequence number to keep, if it is time to truncate.
    fn take_truncation_point(&mut self) -> Option<u64> {
        if self.ended_since_truncation < TRUNCATION_INTERVAL {
            return None;
        }
        self.ended_since_truncation = 0;

        let oldest_commit = self.open_commits.values().min().copied();
        Some(oldest_commit.unwrap_or(self.last_sequence))
    }
}

fn describe(error: OpenError) -> BoxError {
    let OpenError::OtherLog { file, found, .. } = error else { return error.into() };
    format!(
        "{file} has format version {found}, but this program supports only version \
         {FORMAT_VERSION}: upgrade the program, or check that this is the right directory"
    )
    .into()
}

fn wal_record<'a>(record: &Record, text: &'a str) -> wal::Record<'a> {
    match record {
        // The latest carried record survives truncation. Recovery needs it for the coordinator's
        // ID and epoch.
        Record::Opened(_) => wal::Record::carried(KIND_OPENED, text.as_bytes()),
        _ => wal::Record::new(KIND_ORDINARY, text.as_bytes()),
    }
}

fn decode(bytes: &[u8]) -> Result<Record, ParseError> {
    str::from_utf8(bytes).map_err(|_| ParseError)?.parse()
}
