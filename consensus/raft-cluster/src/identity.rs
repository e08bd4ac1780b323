//! The `identity` file in a node's data folder: which cluster the node belongs to, and whether it
//! has lost data.
//!
//! **The cluster.** Each folder gets a random number when it is created, its *disk ID*. The founder
//! with the lowest node ID collects the disk IDs of all founders, and that list identifies the
//! cluster. A node without a cluster copies the list from a peer, and never changes it. Two clusters
//! on the same addresses therefore differ, and their nodes believe nothing that the other's say.
//!
//! **Lost data.** Raft is safe only if a node never forgets a vote or an entry that it has
//! acknowledged. A node that was wiped, or restored from an old copy, cannot notice that by itself,
//! so its peers remember for it. Each start of a node is a *run* with a random token, and its
//! *progress* is the number of records that it has ever written to its log. A peer keeps the latest
//! [`Mark`] that it has seen, and presents it on every new connection. If the node's own history
//! does not contain that mark, the node has lost data and must stop.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize, from_slice, to_vec};
use parking_lot::Mutex;

use crate::disk::replace_file;
use crate::types::NodeId;

const FILE: &str = "identity";
const HEADER: &[u8] = b"raft-cluster identity 2\n";
/// The number of runs to remember. A mark from an earlier run cannot be checked, and is accepted.
const MAX_RUNS: usize = 1000;
/// A founder counts as running for this long after it has dialed, which it does far more often.
const FOUNDER_TIMEOUT: Duration = Duration::from_secs(2);

const NOT_FOUNDED: &str = "the cluster starts once all of its founders have been running together";
const OTHER_FOUNDING: &str = "the two nodes were given different founders or initial snapshots";

/// The disk ID of each founder.
type Disks = BTreeMap<NodeId, u64>;

/// A point in the history of one data folder.
#[derive(Debug, Clone, Copy, PartialEq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Mark {
    disk: u64,
    run: u64,
    pub(crate) token: u64,
    progress: u64,
}

/// What a node tells a peer on every new connection.
#[derive(Debug, Clone, BorshSerialize, BorshDeserialize)]
pub(crate) struct Introduction {
    cluster: Option<Disks>,
    disk: u64,
    founding_checksum: u32,
    /// The latest mark of the receiver that the sender has seen.
    remembered: Option<Mark>,
    /// Whether the sender counts the receiver as a voter.
    is_for_voter: bool,
}

/// Why two nodes must not talk to each other.
#[derive(Debug)]
pub(crate) enum Rejection {
    /// They are not members of the same cluster. Both keep running.
    Stranger(String),
    /// This node has lost data, and must stop.
    DataLost(String),
}

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Record {
    pub(crate) node: NodeId,
    /// Chosen at random when the folder was empty. The log carries the same number.
    pub(crate) disk: u64,
    /// Empty unless this node is a founder.
    pub(crate) founders: BTreeMap<NodeId, String>,
    /// Covers the founders and the initial snapshot, on which all founders must agree.
    pub(crate) founding_checksum: u32,
    /// Whether the log has been created. From then on, a missing log is an error.
    pub(crate) has_log: bool,
    /// The nodes that have been removed from the cluster.
    pub(crate) removed: BTreeSet<NodeId>,
    cluster: Option<Disks>,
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

/// A running node's copy of its identity file, which its connections check and update.
#[derive(Debug)]
pub(crate) struct Identity {
    folder: PathBuf,
    record: Mutex<Record>,
    /// What the file contains. This lock is held while the file is written, and `record`'s is not.
    saved: Mutex<Record>,
    progress: AtomicU64,
    founders_met: Mutex<BTreeMap<NodeId, Meeting>>,
}

/// The last time that this node met another founder, while neither had a cluster.
#[derive(Debug)]
struct Meeting {
    disk: u64,
    at: Instant,
}

/// Returns a random number that differs between processes. It is never 0, which stands for no ID.
pub(crate) fn random_id() -> u64 {
    RandomState::new().hash_one(()).max(1)
}

/// Returns the advice for a node that has lost data. Under its old ID it could vote twice in a term,
/// or elect a leader that lacks acknowledged entries.
pub(crate) fn how_to_replace(node: NodeId) -> String {
    format!("remove node {node} from the cluster, and add a node with a new ID and an empty folder")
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
        let Some(contents) = bytes.strip_prefix(HEADER) else {
            return Err(io::Error::other("the identity file is of another version, or is damaged"));
        };
        match contents.split_first_chunk() {
            Some((checksum, body)) if *checksum == crc32fast::hash(body).to_le_bytes() => {
                from_slice(body).map(Some)
            }
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "the identity file is damaged")),
        }
    }

    /// Replaces the file atomically.
    pub(crate) fn write(&self, folder: &Path) -> io::Result<()> {
        let body = to_vec(self)?;
        let checksum = crc32fast::hash(&body).to_le_bytes();
        replace_file(folder, FILE, &[HEADER, &checksum, &body].concat())
    }

    /// Returns the cluster's ID, which is the disk ID of its first founder, or 0 if there is none.
    pub(crate) fn cluster_id(&self) -> u64 {
        self.cluster.iter().flat_map(Disks::values).next().copied().unwrap_or(0)
    }

    /// Founds the cluster if `others` has all the other founders. Only the first founder does this,
    /// so that no two nodes can found the cluster with different lists.
    pub(crate) fn found_if_complete(&mut self, others: &Disks) {
        let mut disks = others.clone();
        disks.insert(self.node, self.disk);
        let is_first_founder = self.founders.keys().next() == Some(&self.node);
        if is_first_founder && self.cluster.is_none() && disks.keys().eq(self.founders.keys()) {
            self.cluster = Some(disks);
        }
    }

    /// Returns why a node of `cluster` is a stranger, if it is one.
    fn reject_stranger(&self, peer: NodeId, cluster: &Disks) -> Option<String> {
        let may_belong = match &self.cluster {
            Some(own) => own == cluster,
            None => self.founders.is_empty() || cluster.contains_key(&self.node),
        };
        if !may_belong {
            return Some(format!(
                "node {peer} belongs to another cluster than node {}; check their data folders and \
                 addresses",
                self.node
            ));
        }
        let is_removed = self.removed.contains(&peer);
        is_removed.then(|| format!("node {peer} has been removed from the cluster"))
    }

    /// Returns what is wrong with this folder, if it lacks data that a peer has seen in it.
    fn find_loss(&self, cluster: &Disks, theirs: &Introduction) -> Option<&'static str> {
        let disk_at_founding = cluster.get(&self.node).copied();
        let is_wiped = match disk_at_founding.or(theirs.remembered.map(|mark| mark.disk)) {
            Some(known_disk) => known_disk != self.disk,
            // A node that was added becomes a voter only after it has joined.
            None => theirs.is_for_voter && self.cluster.is_none(),
        };
        if is_wiped {
            return Some("was wiped or replaced");
        }
        theirs.remembered.is_some_and(|mark| !self.has_passed(mark)).then_some("is an old copy")
    }

    /// Returns whether `mark` is a part of this folder's history.
    fn has_passed(&self, mark: Mark) -> bool {
        if mark.run < self.first_run {
            // That run has been forgotten, so the mark cannot be checked.
            return true;
        }
        let position = (mark.run - self.first_run) as usize;
        let knows_run = self.runs.get(position).is_some_and(|run| run.token == mark.token);
        let next_run = self.runs.get(position + 1);
        let lost_records = next_run.is_some_and(|run| run.progress_at_start < mark.progress);
        knows_run && !lost_records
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
            founders_met: Mutex::default(),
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

    pub(crate) fn introduction(&self, peer: NodeId, is_voter: bool) -> Introduction {
        let record = self.record.lock();
        Introduction {
            cluster: record.cluster.clone(),
            disk: record.disk,
            founding_checksum: record.founding_checksum,
            remembered: record.peers.get(&peer).copied(),
            is_for_voter: is_voter,
        }
    }

    /// Compares the introductions that this node and `peer` have exchanged, and returns this node's
    /// current mark if they may talk. A node without a cluster joins the peer's.
    pub(crate) fn check(
        &self,
        peer: NodeId,
        own: &Introduction,
        theirs: &Introduction,
    ) -> Result<Mark, Rejection> {
        let mut record = self.record.lock();
        // A peer without a cluster is about to join this one, or to find that it cannot.
        let Some(cluster) = theirs.cluster.as_ref().or(own.cluster.as_ref()) else {
            if theirs.founding_checksum != own.founding_checksum {
                return Err(Rejection::Stranger(OTHER_FOUNDING.into()));
            }
            let running = self.meet_founder(peer, theirs.disk);
            record.found_if_complete(&running);
            return Err(Rejection::Stranger(NOT_FOUNDED.into()));
        };
        if let Some(reason) = record.reject_stranger(peer, cluster) {
            return Err(Rejection::Stranger(reason));
        }
        if let Some(problem) = record.find_loss(cluster, theirs) {
            let node = record.node;
            return Err(Rejection::DataLost(format!(
                "the data folder of node {node} {problem}, according to node {peer}; if its path is \
                 right, and node {peer} is not left over from an earlier cluster, {}",
                how_to_replace(node)
            )));
        }
        record.cluster = Some(cluster.clone());
        Ok(record.current_mark(self.progress()))
    }

    /// Notes a founder without a cluster, and returns all such founders that are still running. One
    /// that has been stopped may come back with another folder.
    fn meet_founder(&self, founder: NodeId, disk: u64) -> Disks {
        let mut met = self.founders_met.lock();
        met.insert(founder, Meeting { disk, at: Instant::now() });
        met.retain(|_, meeting| meeting.at.elapsed() < FOUNDER_TIMEOUT);
        met.iter().map(|(id, meeting)| (*id, meeting.disk)).collect()
    }

    /// Remembers a peer that has passed its own check.
    pub(crate) fn meet(&self, peer: NodeId, mark: Mark) {
        let mut record = self.record.lock();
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
