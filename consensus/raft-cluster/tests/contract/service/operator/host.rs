//! One node ID with its address, its folders, and the process that runs there.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, panic};

use parking_lot::Mutex;
use raft_cluster::NodeId;
use raft_cluster::service::{Options, Service, StartError};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use super::history::History;
use crate::service::cluster::copy_folder;
use crate::service::links::Links;
use crate::service::list::List;

pub(super) const FOUNDERS: RangeInclusive<NodeId> = 1..=3;

pub(super) struct Host {
    pub(super) id: NodeId,
    pub(super) address: String,
    pub(super) standing: Standing,
    /// The folder in the node's configuration.
    pub(super) folder: Folder,
    pub(super) of_second_cluster: Folder,
    backup: Option<Backup>,
    /// Counts the starts from the current folder. Peers see the number in the node's `info`.
    runs: u64,
    /// The latest run of each peer that the current folder has been connected to.
    pub(super) runs_seen: BTreeMap<NodeId, u64>,
    process: Option<Process>,
    founders: BTreeMap<NodeId, String>,
    links: Arc<Links>,
    history: Arc<History>,
}

/// What the operator knows about a node's membership.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Standing {
    Unused,
    /// It may or may not be a voter yet.
    Joining,
    Voter,
    /// It may or may not have been removed.
    Leaving,
    Removed,
}

#[derive(Clone)]
pub(super) struct Folder {
    pub(super) directory: Arc<TempDir>,
    pub(super) contents: Contents,
    /// The last list that a node has served from this folder.
    pub(super) served: Arc<Mutex<Vec<String>>>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Contents {
    /// Everything that the node has ever stored.
    Current,
    /// A copy that was made after this run. With 0, the folder is empty.
    Outdated {
        last_run: u64,
    },
    NoLog,
    OtherNode,
    SecondCluster,
}

struct Backup {
    directory: TempDir,
    last_run: u64,
}

struct Process {
    service: Arc<Service<List>>,
    client: JoinHandle<()>,
    folder: Folder,
}

impl Folder {
    fn new(contents: Contents) -> Self {
        Self { directory: Arc::new(TempDir::new().unwrap()), contents, served: Arc::default() }
    }

    pub(super) fn empty() -> Self {
        Self::new(Contents::Outdated { last_run: 0 })
    }

    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(super) fn is_current(&self) -> bool {
        self.contents == Contents::Current
    }
}

impl Host {
    pub(super) async fn create_all(
        count: NodeId,
        links: &Arc<Links>,
        history: &Arc<History>,
    ) -> BTreeMap<NodeId, Self> {
        let mut addresses = BTreeMap::new();
        for id in 1..=count {
            addresses.insert(id, links.listen(id).await);
        }
        let founders: BTreeMap<_, _> = FOUNDERS.map(|id| (id, addresses[&id].clone())).collect();
        let create = |id, address| Self {
            id,
            address,
            standing: if FOUNDERS.contains(&id) { Standing::Voter } else { Standing::Unused },
            folder: Folder::new(Contents::Current),
            of_second_cluster: Folder::new(Contents::SecondCluster),
            backup: None,
            runs: 0,
            runs_seen: BTreeMap::new(),
            process: None,
            founders: if FOUNDERS.contains(&id) { founders.clone() } else { BTreeMap::new() },
            links: Arc::clone(links),
            history: Arc::clone(history),
        };
        addresses.into_iter().map(|(id, address)| (id, create(id, address))).collect()
    }

    pub(super) fn start(&mut self, folder: Folder) -> Result<(), StartError> {
        let mut options = Options::new(self.id, folder.path(), ([127, 0, 0, 1], 0).into());
        options.founders.clone_from(&self.founders);
        options.raft.election = Duration::from_millis(200);
        options.raft.heartbeat = Duration::from_millis(50);
        options.raft.snapshot_after = 3000;
        options.request_timeout = Duration::from_secs(1);
        if folder.is_current() {
            self.runs += 1;
            options.info = self.runs.to_string();
        }
        let service = Arc::new(Service::start(options, List::default())?);
        self.links.targets.lock().insert(self.id, service.local_addr());
        let history = Arc::clone(&self.history);
        let client = history.run_client(Arc::clone(&service), Arc::clone(&folder.served));
        self.process = Some(Process { service, client: tokio::spawn(client), folder });
        Ok(())
    }

    /// Stops the node if it was started, and passes on a failed check of its client.
    pub(super) async fn stop(&mut self) {
        let Some(Process { service, client, folder: _folder }) = self.process.take() else {
            return;
        };
        self.links.targets.lock().remove(&self.id);
        client.abort();
        if let Err(Ok(payload)) = client.await.map_err(tokio::task::JoinError::try_into_panic) {
            panic::resume_unwind(payload);
        }
        if service.status().is_none() {
            self.history.count_stop(&service.stopped().await);
        }
        drop(Arc::into_inner(service).expect("it is not in use"));
    }

    /// Stops the node, and takes back what it wrote to its identity file while it was stopping.
    pub(super) async fn crash(&mut self) {
        let file = self.folder.path().join("identity");
        let before = fs::read(&file).unwrap();
        self.stop().await;
        fs::write(&file, before).unwrap();
    }

    /// Copies the folder of a stopped node, in place of an earlier copy.
    pub(super) fn back_up(&mut self) {
        if self.folder.is_current() {
            let directory = TempDir::new().unwrap();
            copy_folder(self.folder.path(), directory.path());
            self.backup = Some(Backup { directory, last_run: self.runs });
        }
    }

    /// Returns a copy of the backup, if the node has run since that was made.
    pub(super) fn old_copy(&self) -> Option<Folder> {
        let backup = self.backup.as_ref().filter(|backup| backup.last_run < self.runs)?;
        let copy = Folder::new(Contents::Outdated { last_run: backup.last_run });
        copy_folder(backup.directory.path(), copy.path());
        Some(copy)
    }

    /// Returns the service, unless it has stopped.
    pub(super) fn service(&self) -> Option<&Arc<Service<List>>> {
        self.started_service().filter(|service| service.status().is_some())
    }

    /// Returns the service, even if it has stopped by itself.
    pub(super) fn started_service(&self) -> Option<&Arc<Service<List>>> {
        self.process.as_ref().map(|process| &process.service)
    }

    pub(super) fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Returns what the folder contains that the node was started from.
    pub(super) fn started_from(&self) -> Option<Contents> {
        self.process.as_ref().map(|process| process.folder.contents)
    }

    pub(super) fn runs_intact(&self) -> bool {
        self.started_from() == Some(Contents::Current)
    }

    pub(super) fn runs_as_voter(&self) -> bool {
        self.runs_intact() && self.standing == Standing::Voter
    }
}
