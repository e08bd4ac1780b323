//! Starts, stops and inspects the nodes of one cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raft_cluster::disk::Folder;
use raft_cluster::{Config, Error, Index, Machine, Node, NodeId, Pending, RoleName, Status, Term};
use tempfile::TempDir;

use crate::nodes::disk::MemoryDisk;
use crate::nodes::events::{Events, TIMEOUT};
use crate::nodes::gate::Gate;
use crate::nodes::network::{Endpoint, TestNetwork};
use crate::nodes::recorder::{AppliedLog, Recorder};

/// The default election timeout. A busy machine can exceed it, so the leader may change at any time.
pub(crate) const ELECTION: Duration = Duration::from_millis(60);
/// The election timeout for tests that rely on the leader not changing by accident.
pub(crate) const LONG_ELECTION: Duration = Duration::from_millis(600);
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(20);

pub(crate) struct Cluster<M: Machine = Recorder> {
    pub(crate) events: Arc<Events>,
    pub(crate) network: Arc<TestNetwork>,
    pub(crate) applied: Arc<AppliedLog>,
    pub(crate) disks: BTreeMap<NodeId, MemoryDisk>,
    /// The gates in the nodes' [`Recorder`]s.
    pub(crate) machine_gates: BTreeMap<NodeId, Arc<Gate>>,
    /// If this is set, each node also writes to real files in it.
    folders: Option<TempDir>,
    nodes: BTreeMap<NodeId, Arc<Node<M>>>,
    handles: BTreeMap<NodeId, Handle<M>>,
    founders: NodeId,
    starts: u64,
    configure: Box<dyn Fn(&mut Config)>,
    new_machine: NewMachine<M>,
    network_thread: Option<JoinHandle<()>>,
}

type NewMachine<M> = Box<dyn Fn(NodeId, &Arc<AppliedLog>, &Arc<Gate>) -> M>;

/// Gives another thread access to a node. It stays valid when the node is restarted.
pub(crate) struct Handle<M: Machine>(Arc<Mutex<Weak<Node<M>>>>);

impl Cluster {
    pub(crate) fn new(count: NodeId) -> Self {
        Self::with_config(count, |_| {})
    }

    /// Starts a cluster with a [`LONG_ELECTION`] timeout.
    pub(crate) fn stable(count: NodeId) -> Self {
        Self::with_config(count, |config| config.election = LONG_ELECTION)
    }

    pub(crate) fn with_config(count: NodeId, configure: impl Fn(&mut Config) + 'static) -> Self {
        Self::build(count, None, configure, Box::new(Recorder::new))
    }

    /// Starts a cluster whose nodes also write to real files.
    pub(crate) fn on_folders(count: NodeId, configure: impl Fn(&mut Config) + 'static) -> Self {
        Self::build(count, Some(TempDir::new().unwrap()), configure, Box::new(Recorder::new))
    }

    /// Proposes a command until it succeeds, and waits until this number of nodes has applied it.
    /// The command may be applied more than once. This is `one` in the MIT labs.
    #[track_caller]
    pub(crate) fn commit(&self, command: impl Into<Vec<u8>>, nodes: usize) -> Index {
        let command = command.into();
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let Some(leader) = self.find_leader() else { continue };
            let pending = self.node(leader).submit(command.clone());
            let Ok(Ok(index)) = pending.wait_timeout(Duration::from_secs(1)) else { continue };
            self.wait_until_applied(index, nodes);
            return index;
        }
        panic!("the command was never committed: {:?}", self.statuses());
    }

    #[track_caller]
    pub(crate) fn wait_until_applied(&self, index: Index, nodes: usize) {
        let is_applied = || (self.applied.nodes_at(index) >= nodes).then_some(());
        let applied = self.events.poll(TIMEOUT, is_applied);
        assert!(applied.is_some(), "{nodes} nodes did not apply {index}: {:?}", self.statuses());
    }
}

impl<M: Machine> Cluster<M> {
    /// Starts a cluster with another state machine than [`Recorder`].
    pub(crate) fn with_machine(
        count: NodeId,
        configure: impl Fn(&mut Config) + 'static,
        new_machine: impl Fn() -> M + 'static,
    ) -> Self {
        Self::build(count, None, configure, Box::new(move |_, _, _| new_machine()))
    }

    fn build(
        founders: NodeId,
        folders: Option<TempDir>,
        configure: impl Fn(&mut Config) + 'static,
        new_machine: NewMachine<M>,
    ) -> Self {
        let events = Arc::new(Events::default());
        let (network, network_thread) = TestNetwork::start(Arc::clone(&events));
        let mut cluster = Self {
            applied: Arc::new(AppliedLog::new(&events)),
            events,
            network,
            disks: BTreeMap::new(),
            machine_gates: BTreeMap::new(),
            folders,
            nodes: BTreeMap::new(),
            handles: BTreeMap::new(),
            founders,
            starts: 0,
            configure: Box::new(configure),
            new_machine,
            network_thread: Some(network_thread),
        };
        cluster.start_missing();
        cluster
    }

    /// Starts a node from its disk. A node that is not a founder waits to be added.
    pub(crate) fn start(&mut self, id: NodeId) {
        self.starts += 1;
        let config = self.config(id);

        let memory = self.disks.entry(id).or_default();
        let stored = memory.stored.lock().clone();
        let mut disk = memory.open();
        if let Some(folders) = &self.folders {
            let (folder, in_files) = Folder::open(folders.path().join(id.to_string()), id).unwrap();
            assert_eq!(in_files, stored);
            disk.folder = Some(folder);
        }

        let gate = self.machine_gates.entry(id).or_default();
        let machine = (self.new_machine)(id, &self.applied, gate);
        let endpoint = Arc::new(Endpoint { id, network: Arc::clone(&self.network) });
        let node = Arc::new(Node::start(config, stored, machine, disk, endpoint).unwrap());

        let weak = Arc::downgrade(&node);
        *self.handles.entry(id).or_default().0.lock() = Weak::clone(&weak);
        self.network.connect(id, move |from, request, answer| {
            if let Some(node) = weak.upgrade() {
                node.serve(from, request, answer);
            }
        });
        self.nodes.insert(id, node);
    }

    fn config(&self, id: NodeId) -> Config {
        let is_founder = id <= self.founders;
        let config =
            if is_founder { Config::new(id, 1..=self.founders) } else { Config::joining(id) };
        let mut config = config.unwrap();
        config.election = ELECTION;
        config.heartbeat = HEARTBEAT;
        // Each start gets different random timeouts.
        config.seed = self.starts;
        (self.configure)(&mut config);
        config
    }

    /// Stops a node, if it is running. Its disk is not written to after this returns.
    pub(crate) fn kill(&mut self, id: NodeId) {
        self.network.disconnect(id);
        let Some(mut node) = self.nodes.remove(&id) else { return };
        node.close();
        // A client may still hold a reference for a moment.
        while let Err(in_use) = Arc::try_unwrap(node) {
            node = in_use;
            thread::yield_now();
        }
    }

    pub(crate) fn restart(&mut self, id: NodeId) {
        self.kill(id);
        self.start(id);
    }

    /// Kills all nodes before it starts any of the founders again.
    pub(crate) fn restart_all(&mut self) {
        self.kill_all();
        self.start_missing();
    }

    fn kill_all(&mut self) {
        while let Some(&id) = self.nodes.keys().next() {
            self.kill(id);
        }
    }

    /// Starts the founders that are not running.
    pub(crate) fn start_missing(&mut self) {
        for id in 1..=self.founders {
            if !self.is_running(id) {
                self.start(id);
            }
        }
    }

    pub(crate) fn handle(&self, id: NodeId) -> Handle<M> {
        Handle(Arc::clone(&self.handles[&id].0))
    }

    /// Returns a handle for every node that has ever been started.
    pub(crate) fn handles(&self) -> Vec<Handle<M>> {
        self.handles.keys().map(|id| self.handle(*id)).collect()
    }

    pub(crate) fn is_running(&self, id: NodeId) -> bool {
        self.nodes.contains_key(&id)
    }

    pub(crate) fn node(&self, id: NodeId) -> &Arc<Node<M>> {
        &self.nodes[&id]
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Arc<Node<M>>> {
        self.nodes.values()
    }

    /// Returns the founder that comes `offset` places after `id`, wrapping around.
    pub(crate) fn after(&self, id: NodeId, offset: u64) -> NodeId {
        (id - 1 + offset) % self.founders + 1
    }

    pub(crate) fn isolate(&self, ids: impl IntoIterator<Item = NodeId>) {
        for id in ids {
            self.network.isolate(id);
        }
    }

    pub(crate) fn heal(&self, ids: impl IntoIterator<Item = NodeId>) {
        for id in ids {
            self.network.heal(id);
        }
    }

    pub(crate) fn status(&self, id: NodeId) -> Status {
        self.node(id).status().expect("the node has stopped")
    }

    /// Returns the status of every node that is running and not isolated.
    pub(crate) fn statuses(&self) -> BTreeMap<NodeId, Status> {
        let connected = self.nodes.iter().filter(|(id, _)| !self.network.is_isolated(**id));
        connected.filter_map(|(id, node)| Some((*id, node.status()?))).collect()
    }

    /// Waits up to a second for a connected leader, and returns the one with the highest term.
    pub(crate) fn find_leader(&self) -> Option<NodeId> {
        self.events.poll(Duration::from_secs(1), || {
            let mut leaders = BTreeMap::new();
            for (id, status) in self.statuses() {
                if status.role == RoleName::Leader {
                    let other = leaders.insert(status.term, id);
                    assert_eq!(other, None, "term {} has two leaders", status.term);
                }
            }
            leaders.pop_last().map(|(_, id)| id)
        })
    }

    /// Waits until all connected nodes follow the same leader.
    pub(crate) fn leader_and_term(&self) -> (NodeId, Term) {
        let agreed = self.events.poll(TIMEOUT, || {
            let statuses = self.statuses();
            let (&leader, Status { term, .. }) =
                statuses.iter().find(|(_, status)| status.role == RoleName::Leader)?;
            let follows = |status: &Status| status.term == *term && status.leader == Some(leader);
            statuses.values().all(follows).then_some((leader, *term))
        });
        agreed.unwrap_or_else(|| panic!("there is no leader: {:?}", self.statuses()))
    }

    pub(crate) fn leader(&self) -> NodeId {
        let (leader, _) = self.leader_and_term();
        leader
    }

    pub(crate) fn term(&self) -> Term {
        let (_, term) = self.leader_and_term();
        term
    }

    /// Repeats a leadership transfer until it has succeeded.
    pub(crate) fn make_leader(&self, id: NodeId) {
        let transferred = self.events.poll(TIMEOUT, || {
            let leader = self.find_leader()?;
            let _ = self.node(leader).transfer(id);
            (leader == id).then_some(())
        });
        assert!(transferred.is_some(), "node {id} did not become the leader");
    }

    /// Waits until no connected node is the leader, and checks for a while that none is elected.
    pub(crate) fn assert_no_leader(&self) {
        let has_leader = || self.statuses().values().any(|status| status.role == RoleName::Leader);
        self.events.wait_until("the leader stepped down", || !has_leader());
        assert!(self.events.never(ELECTION * 4, has_leader), "{:?}", self.statuses());
    }

    /// Waits until a node has committed its whole log.
    pub(crate) fn wait_until_committed(&self, id: NodeId) {
        self.events.wait_until("all entries were committed", || {
            let status = self.status(id);
            status.commit == status.last.index
        });
    }
}

impl<M: Machine> Drop for Cluster<M> {
    fn drop(&mut self) {
        // A failed test may have left gates closed, and the threads behind them could not be joined.
        let disk_gates = self.disks.values().map(|disk| &disk.gate);
        for gate in disk_gates.chain(self.machine_gates.values()) {
            gate.open();
        }
        self.kill_all();
        self.network.stop();
        if let Some(thread) = self.network_thread.take() {
            let _ = thread.join();
        }
    }
}

impl<M: Machine> Default for Handle<M> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Weak::new())))
    }
}

impl<M: Machine> Handle<M> {
    /// Calls the node, or returns `None` if it is down.
    pub(crate) fn with<R>(&self, action: impl FnOnce(&Node<M>) -> R) -> Option<R> {
        let node = self.0.lock().upgrade()?;
        Some(action(&node))
    }
}

pub(crate) trait Outcome<A> {
    /// Waits for the result of a command, and panics if there is none within [`TIMEOUT`].
    fn outcome(self) -> Result<A, Error>;
}

impl<A> Outcome<A> for Pending<A> {
    fn outcome(self) -> Result<A, Error> {
        self.wait_timeout(TIMEOUT).expect("the command is still pending")
    }
}
