//! Keeps the checks of all sites in one write-ahead log, and rebuilds the histories from it.
//!
//! Every method here blocks on the disk.

use std::collections::HashMap;
use std::fs::DirBuilder;
use std::io;
use std::path::Path;

use anyhow::{Context as _, ensure};
use borsh::{BorshDeserialize, BorshSerialize};
use wal::{Entry, Options, Record, Wal};

use crate::config::{Config, Site};
use crate::history::{Check, History, Update};

/// The version of [`Stored`], which is written as the kind of each record.
const FORMAT: u8 = 1;
/// Tells this log apart from those of other programs.
const LOG_ID: u64 = u64::from_le_bytes(*b"sitewatc");
/// The log frees its space one segment at a time.
const SEGMENT_BYTES: u64 = 256 << 10;

#[derive(Debug)]
pub(crate) struct Store {
    log: Wal,
    /// The keys of the sites, in the order of the configuration.
    keys: Vec<Key>,
}

/// Identifies a history across restarts. A site that collects another metric starts a new one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
struct Key {
    name: String,
    metric: Option<String>,
}

/// The body of a record.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
struct Stored {
    key: Key,
    check: Check,
}

impl Store {
    /// Opens the log, and returns it with the history of each site.
    pub(crate) fn open(config: &Config) -> anyhow::Result<(Self, Vec<History>)> {
        let folder = config.folder.join("checks");
        Self::replay(config, &folder)
            .with_context(|| format!("cannot open the history in {}", folder.display()))
    }

    /// Makes a batch durable with one sync. Returns the sequence number of its first check.
    pub(crate) fn append(&self, batch: &[Update]) -> anyhow::Result<u64> {
        let mut bodies = Vec::new();
        for update in batch {
            let key = self.keys[update.site].clone();
            bodies.push(borsh::to_vec(&Stored { key, check: update.check.clone() })?);
        }
        let records: Vec<_> = bodies.iter().map(|body| Record::new(FORMAT, body)).collect();
        let last = self.log.force(&records)?;
        Ok(last + 1 - records.len() as u64)
    }

    /// Lets the log delete the checks before this sequence number.
    pub(crate) fn release(&self, before: u64) -> anyhow::Result<()> {
        Ok(self.log.release(before)?)
    }

    fn replay(config: &Config, folder: &Path) -> anyhow::Result<(Self, Vec<History>)> {
        create_private_folder(folder)?;
        let keys: Vec<Key> = config.sites.iter().map(Key::of).collect();
        let positions: HashMap<&Key, usize> = keys.iter().zip(0..).collect();
        let mut histories: Vec<History> = keys.iter().map(|_| History::new(config.keep)).collect();

        let mut options = Options::new(LOG_ID);
        options.segment_bytes = SEGMENT_BYTES;
        let mut decoded = Ok(());
        let (log, _) = Wal::open(folder, &options, |entry| match decode(&entry) {
            // The checks of a site that is no longer configured are skipped.
            Ok(Stored { key, check }) => {
                if let Some(&site) = positions.get(&key) {
                    histories[site].push(entry.sequence, check);
                }
            }
            Err(error) => decoded = Err(error),
        })?;
        decoded?;
        Ok((Self { log, keys }, histories))
    }
}

impl Key {
    fn of(site: &Site) -> Self {
        Self { name: site.name.clone(), metric: site.metric.clone() }
    }
}

fn decode(entry: &Entry<'_>) -> anyhow::Result<Stored> {
    let format = entry.kind;
    ensure!(format == FORMAT, "it has format {format}, but this version reads only {FORMAT}");
    Ok(borsh::from_slice(entry.body)?)
}

/// Creates a folder that only its owner can enter.
fn create_private_folder(folder: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(folder)
}
