//! Starts, stops and inspects the nodes of one cluster. Nodes 1 to 3 found it, and 4 and 5 can join.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raft_cluster::NodeId;
use raft_cluster::service::{Options, Service, StartError};
use tempfile::TempDir;

use crate::service::links::Links;
use crate::service::list::List;
use crate::service::{TIMEOUT, until, within};

pub(crate) struct Cluster {
    nodes: BTreeMap<NodeId, Arc<Service<List>>>,
    /// An empty copy of each node's machine, which shares its gates.
    pub(crate) machines: BTreeMap<NodeId, List>,
    pub(crate) addresses: BTreeMap<NodeId, String>,
    pub(crate) links: Arc<Links>,
    configure: Box<dyn Fn(&mut Options)>,
    folder: TempDir,
}

impl Cluster {
    /// Returns a cluster in which no node is running yet.
    pub(crate) async fn stopped(configure: impl Fn(&mut Options) + 'static) -> Self {
        let links = Arc::new(Links::default());
        let mut addresses = BTreeMap::new();
        for id in 1..=5 {
            addresses.insert(id, links.listen(id).await);
        }
        Self {
            nodes: BTreeMap::new(),
            machines: (1..=5).map(|id| (id, List::default())).collect(),
            addresses,
            links,
            configure: Box::new(configure),
            folder: TempDir::new().unwrap(),
        }
    }

    pub(crate) async fn new() -> Self {
        Self::with(|_| {}).await
    }

    /// Starts the founders, and waits until they have all met and caught up.
    pub(crate) async fn with(configure: impl Fn(&mut Options) + 'static) -> Self {
        let mut cluster = Self::stopped(configure).await;
        cluster.start(1..=3);
        cluster.settle().await;
        cluster
    }

    /// Waits until the running nodes have caught up and are connected to each other.
    pub(crate) async fn settle(&self) {
        for node in self.nodes.values() {
            within(node.caught_up()).await.unwrap();
            until("all nodes are connected", || {
                let members = node.members();
                let mut running = members.iter().filter(|peer| self.nodes.contains_key(&peer.id));
                running.all(|peer| peer.connection_error.is_none())
            })
            .await;
        }
    }

    pub(crate) fn folder(&self, id: NodeId) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    pub(crate) fn back_up(&self, id: NodeId) -> TempDir {
        let copy = TempDir::new().unwrap();
        copy_folder(&self.folder(id), copy.path());
        copy
    }

    pub(crate) fn put_back(&self, id: NodeId, copy: &TempDir) {
        fs::remove_dir_all(self.folder(id)).unwrap();
        copy_folder(copy.path(), &self.folder(id));
    }

    pub(crate) fn start(&mut self, ids: impl IntoIterator<Item = NodeId>) {
        for id in ids {
            self.try_start(id, |_| {}).unwrap();
        }
    }

    pub(crate) fn try_start(
        &mut self,
        id: NodeId,
        configure: impl FnOnce(&mut Options),
    ) -> Result<(), StartError> {
        let mut options = Options::new(id, self.folder(id), ([127, 0, 0, 1], 0).into());
        if id <= 3 {
            options.founders = self.addresses.clone().into_iter().take(3).collect();
        }
        options.raft.election = Duration::from_millis(300);
        options.raft.heartbeat = Duration::from_millis(50);
        // A request that hangs must fail its test, and not be rescued by this timeout.
        options.request_timeout = 2 * TIMEOUT;
        options.info = format!("I am {id}");
        (self.configure)(&mut options);
        configure(&mut options);
        let service = Service::start(options, self.machines[&id].clone())?;
        self.links.targets.lock().insert(id, service.local_addr());
        self.nodes.insert(id, Arc::new(service));
        Ok(())
    }

    /// Stops nodes without a handover of leadership.
    pub(crate) fn stop(&mut self, ids: impl IntoIterator<Item = NodeId>) {
        for id in ids {
            self.links.targets.lock().remove(&id);
            drop(Arc::into_inner(self.nodes.remove(&id).unwrap()).expect("it is not in use"));
        }
    }

    pub(crate) fn node(&self, id: NodeId) -> &Arc<Service<List>> {
        &self.nodes[&id]
    }

    /// Returns the leader, and then the two other founders.
    pub(crate) async fn roles(&self) -> [NodeId; 3] {
        let mut leadership = self.nodes.values().next().unwrap().leadership();
        let leader = within(leadership.wait_for(|current| current.leader.is_some())).await;
        let leader = leader.unwrap().leader.unwrap();
        [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
    }

    pub(crate) async fn write(&self, id: NodeId, item: &str) {
        within(self.node(id).propose(item.as_bytes())).await.unwrap();
    }

    pub(crate) async fn read(&self, id: NodeId) -> Vec<String> {
        within(self.node(id).read(|list| list.items.clone())).await.unwrap()
    }

    /// Adds and starts a node, and waits until node 1 counts it as a voter.
    pub(crate) async fn add(&mut self, id: NodeId) {
        within(self.node(1).add_member(id, &self.addresses[&id])).await.unwrap();
        self.start([id]);
        let is_voter = || self.node(1).status().unwrap().members.is_voter(id);
        until("the new node is a voter", is_voter).await;
    }

    pub(crate) async fn replace(&mut self, old: NodeId, new: NodeId) {
        self.add(new).await;
        within(self.node(1).remove_member(old)).await.unwrap();
    }

    /// Waits until node `id` sees exactly these members, all of them voters.
    pub(crate) async fn await_voters(&self, id: NodeId, expected: &[NodeId]) {
        until("the membership is as expected", || {
            let members = self.node(id).members();
            let ids: Vec<_> = members.iter().map(|member| member.id).collect();
            ids == expected && members.iter().all(|member| member.is_voter)
        })
        .await;
    }
}

/// Copies a folder that may be in use. It skips `identity.new`, which exists only for a moment.
pub(crate) fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &target);
        } else if entry.file_name() != "identity.new" {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
