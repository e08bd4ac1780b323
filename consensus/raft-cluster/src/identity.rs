//! The `identity` file in a node's data folder, and the detection of lost data.
//!
//! Raft is safe only if a node never forgets a vote or an entry that it has acknowledged. A node
//! that was wiped, or restored from an old copy, cannot notice that by itself, so its peers remember
//! for it. Each start of a node is a *run* with a random token, and its *progress* is the number of
//! records that it has ever written to its log. A peer keeps the latest [`Mark`] that it has seen,
//! and presents it on every new connection. If the node's own history does not contain that mark,
//! the node has lost data and must stop.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use borsh::{BorshDeserialize, BorshSerialize, from_slice, to_vec};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::types::NodeId;

const FILE: &str = "identity";
const HEADER: &[u8] = b"raft-cluster identity 1\n";
/// The number of runs to remember. A mark from an earlier run cannot be checked, and is accepted.
const MAX_RUNS: usize = 1000;

/// A point in the history of one data folder.
#[derive(Debug, Clone, Copy, PartialEq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Mark {
    disk: u64,
    run: u64,
    pub(crate) token: u64,
    progress: u64,
}

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Record {
    pub(crate) node: NodeId,
    /// Chosen at random when the folder was empty. The log carries the same number.
    pub(crate) disk: u64,
    /// 0 until the node has joined a cluster.
    pub(crate) cluster: u64,
    pub(crate) founders: BTreeMap<NodeId, String>,
    /// Whether the log has been created. From then on, a missing log is an error.
    pub(crate) has_log: bool,
    /// The members' last known addresses, which a node needs before it can apply its log.
    pub(crate) addresses: BTreeMap<NodeId, String>,
    pub(crate) repair: Option<Repair>,
    /// Why this folder must never be used again.
    pub(crate) refusal: Option<String>,
    /// The number of the oldest run in `runs`.
    first_run: u64,
    runs: VecDeque<Run>,
    peers: BTreeMap<NodeId, Mark>,
}

#[derive(Debug, Clone, Copy, PartialEq, BorshSerialize, BorshDeserialize)]
struct Run {
    token: u64,
    progress_at_start: u64,
}

/// The next step for a node whose log was damaged.
#[derive(Debug, Clone, Copy, PartialEq, BorshSerialize, BorshDeserialize)]
pub(crate) enum Repair {
    Leave,
    Join,
}

/// A running node's copy of its identity file, which its connections check and update.
#[derive(Debug)]
pub(crate) struct Identity {
    folder: PathBuf,
    record: Mutex<Record>,
    /// What the file contains. This lock is held while the file is written, and `record`'s is not.
    saved: Mutex<Record>,
    progress: AtomicU64,
    refused: Notify,
}

/// Returns a random number that differs between processes. It is never 0, which stands for no ID.
pub(crate) fn random_id() -> u64 {
    RandomState::new().hash_one(()).max(1)
}

impl Record {
    pub(crate) fn new(node: NodeId) -> Self {
        Self { node, disk: random_id(), ..Self::default() }
    }

    /// Reads the folder's identity file, or returns `None` if it has none.
    pub(crate) fn read(folder: &Path) -> io::Result<Option<Self>> {
        let bytes = match fs::read(folder.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other?,
        };
        let contents = bytes.strip_prefix(HEADER).and_then(<[u8]>::split_first_chunk);
        match contents {
            Some((checksum, body)) if *checksum == crc32fast::hash(body).to_le_bytes() => {
                from_slice(body).map(Some)
            }
            _ => Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the identity file is damaged, or was written by another version",
            )),
        }
    }

    /// Replaces the file atomically.
    pub(crate) fn write(&self, folder: &Path) -> io::Result<()> {
        let body = to_vec(self)?;
        let checksum = crc32fast::hash(&body).to_le_bytes();
        let temporary = folder.join("identity.new");
        let mut file = File::create(&temporary)?;
        file.write_all(&[HEADER, &checksum, &body].concat())?;
        file.sync_all()?;
        fs::rename(&temporary, folder.join(FILE))?;
        File::open(folder)?.sync_all()
    }

    /// Accepts all marks of earlier runs from now on, because a repair replaces the log.
    pub(crate) fn forget_runs(&mut self) {
        self.first_run += self.runs.len() as u64;
        self.runs.clear();
    }

    /// Returns what is wrong with this folder if `mark` is not a part of its history.
    fn contradicts(&self, mark: Mark) -> Option<&'static str> {
        if mark.disk != self.disk {
            return Some("was wiped or replaced");
        }
        if mark.run < self.first_run {
            // That run has been forgotten, so the mark cannot be checked.
            return None;
        }
        let position = (mark.run - self.first_run) as usize;
        let knows_run = self.runs.get(position).is_some_and(|run| run.token == mark.token);
        let next_run = self.runs.get(position + 1);
        let lost_records = next_run.is_some_and(|run| run.progress_at_start < mark.progress);
        (!knows_run || lost_records).then_some("is an old copy")
    }

    /// Returns the mark of the current run at the given progress.
    fn current_mark(&self, progress: u64) -> Mark {
        let last = self.runs.len() - 1;
        let run = self.first_run + last as u64;
        Mark { disk: self.disk, run, token: self.runs[last].token, progress }
    }
}

impl Identity {
    /// Records a new run, which starts with `progress` records in the log.
    pub(crate) fn begin_run(folder: &Path, mut record: Record, progress: u64) -> io::Result<Self> {
        record.runs.push_back(Run { token: random_id(), progress_at_start: progress });
        if record.runs.len() > MAX_RUNS {
            record.runs.pop_front();
            record.first_run += 1;
        }
        record.write(folder)?;
        Ok(Self {
            folder: folder.to_owned(),
            saved: Mutex::new(record.clone()),
            record: Mutex::new(record),
            progress: AtomicU64::new(progress),
            refused: Notify::new(),
        })
    }

    /// Reads or changes the record in memory. [`save`](Self::save) makes a change durable.
    pub(crate) fn with<R>(&self, access: impl FnOnce(&mut Record) -> R) -> R {
        access(&mut self.record.lock())
    }

    /// Writes the record to the disk if it has changed. This blocks.
    pub(crate) fn save(&self) -> io::Result<()> {
        let mut saved = self.saved.lock();
        let current = self.record.lock().clone();
        if current != *saved {
            current.write(&self.folder)?;
            *saved = current;
        }
        Ok(())
    }

    pub(crate) fn progress(&self) -> u64 {
        self.progress.load(SeqCst)
    }

    /// Sets the number of records in the log. Must be called once the records are durable, and
    /// before they are acknowledged.
    pub(crate) fn set_progress(&self, progress: u64) {
        self.progress.store(progress, SeqCst);
    }

    pub(crate) fn mark_of(&self, peer: NodeId) -> Option<Mark> {
        self.record.lock().peers.get(&peer).copied()
    }

    /// Checks what `peer` remembers of this node. Returns the current mark, or why this node is
    /// refused. A refusal is final, and applies to all peers.
    pub(crate) fn check(&self, peer: NodeId, remembered: Option<Mark>) -> Result<Mark, String> {
        let mut record = self.record.lock();
        if let Some(refusal) = &record.refusal {
            return Err(refusal.clone());
        }
        if let Some(problem) = remembered.and_then(|mark| record.contradicts(mark)) {
            let node = record.node;
            let refusal = format!(
                "the data folder of node {node} {problem}, and lacks data that node {peer} has seen \
                 in it; remove node {node} from the cluster, and add a node with a new ID and an \
                 empty folder"
            );
            record.refusal = Some(refusal.clone());
            self.refused.notify_one();
            return Err(refusal);
        }
        Ok(record.current_mark(self.progress()))
    }

    /// Waits until this node is refused, and returns the reason. Only one task may wait.
    pub(crate) async fn refusal(&self) -> String {
        self.refused.notified().await;
        self.record.lock().refusal.clone().expect("the refusal is set before the notification")
    }

    /// Remembers a peer that has passed its own check.
    pub(crate) fn meet(&self, cluster: u64, peer: NodeId, mark: Mark) {
        let mut record = self.record.lock();
        record.cluster = cluster;
        let known = record.peers.entry(peer).or_insert(mark);
        // The other connection to this peer may already have delivered a later mark.
        if (mark.run, mark.progress) > (known.run, known.progress) {
            *known = mark;
        }
    }

    /// Remembers a peer's progress, unless the peer has been restarted since it sent it.
    pub(crate) fn note_progress(&self, peer: NodeId, token: u64, progress: u64) {
        if let Some(known) = self.record.lock().peers.get_mut(&peer)
            && known.token == token
        {
            known.progress = known.progress.max(progress);
        }
    }
}
