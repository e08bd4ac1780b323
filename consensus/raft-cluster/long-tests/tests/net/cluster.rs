//! Real nodes with real files and sockets, with and without TLS, under faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use raft_cluster::disk::Folder;
use raft_cluster::membership::Change;
use raft_cluster::net::{Bound, Tcp, Wire};
use raft_cluster::{Config, Index, Machine, Node, NodeId, RoleName};
use scopeguard::defer;
use simnet::Rng;
use tempfile::TempDir;

use crate::authority::Authority;
use crate::peer::options;
use crate::{is_deep, pause, wait_for, wait_until};

/// What the nodes of one cluster have applied.
#[derive(Default)]
struct Applied {
    commands: Mutex<BTreeMap<Index, Vec<u8>>>,
    /// The highest index that any node has restored from a snapshot.
    restored: AtomicU64,
}

/// A state machine that panics if another node has applied a different command at the same index.
struct Recorder {
    applied: Arc<Applied>,
    last: Index,
}

impl Machine for Recorder {
    type Answer = Index;

    fn apply(&mut self, index: Index, command: &[u8]) -> Index {
        assert!(index > self.last, "{index} was applied after {}", self.last);
        self.last = index;
        let mut commands = self.applied.commands.lock();
        let first = commands.entry(index).or_insert_with(|| command.to_vec());
        assert!(first == command, "another node has a different command at {index}");
        index
    }

    fn snapshot(&self) -> Vec<u8> {
        // The second copy is padding, so that the snapshot is sent in more pieces.
        self.last.to_le_bytes().repeat(2)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.last = u64::from_le_bytes(*snapshot.first_chunk().unwrap());
        self.applied.restored.fetch_max(self.last, Ordering::SeqCst);
    }
}

struct Running {
    node: Arc<Node<Recorder>>,
    wire: Arc<Wire>,
    address: String,
    tcp: Tcp,
}

struct Cluster {
    folder: TempDir,
    applied: Arc<Applied>,
    nodes: BTreeMap<NodeId, Running>,
    /// This is set if the nodes use TLS.
    authority: Option<Authority>,
}

impl Cluster {
    /// Starts three nodes.
    fn new(authority: Option<Authority>) -> Self {
        let folder = TempDir::new().unwrap();
        let mut cluster =
            Self { folder, applied: Arc::default(), nodes: BTreeMap::new(), authority };
        for id in 1..=3 {
            cluster.start(id);
        }
        cluster
    }

    /// Starts a node from its folder, on a new port. Node 4 is not a founder.
    fn start(&mut self, id: NodeId) {
        let mut options = options(id);
        options.tls = self.authority.as_ref().map(|authority| authority.tls(id));
        let bound = Bound::new(options, "127.0.0.1:0").unwrap();
        let wire = bound.wire();
        let address = bound.local_addr().to_string();
        let config = if id <= 3 { Config::new(id, 1..=3) } else { Config::joining(id) };
        let mut config = config.unwrap();
        // A snapshot has 16 bytes, so it is sent in four pieces.
        config.snapshot_after = 500;
        config.chunk = 4;
        config.seed = id;
        let (disk, stored) = Folder::open(self.folder.path().join(id.to_string()), id).unwrap();
        let machine = Recorder { applied: Arc::clone(&self.applied), last: 0 };
        let node = Node::start(config, stored, machine, disk, wire.clone()).unwrap();
        let node = Arc::new(node);
        let tcp = bound.serve(&node);
        self.nodes.insert(id, Running { node, wire, address, tcp });
        self.connect(id);
    }

    /// Stops a node. An even node is dropped before its network, and an odd one after it.
    fn kill(&mut self, id: NodeId) {
        let Running { node, tcp, .. } = self.nodes.remove(&id).unwrap();
        node.close();
        let tcp = if id.is_multiple_of(2) {
            Some(tcp)
        } else {
            drop(tcp);
            None
        };
        // A client may still hold a reference for a moment.
        wait_until("the node is unused", || Arc::strong_count(&node) == 1);
        drop(node);
        drop(tcp);
    }

    /// Connects a node to all others.
    fn connect(&self, id: NodeId) {
        for (other, peer) in self.nodes.iter().filter(|(other, _)| **other != id) {
            peer.wire.connect(id, &self.nodes[&id].address);
            self.nodes[&id].wire.connect(*other, &peer.address);
        }
    }

    fn isolate(&self, id: NodeId) {
        for (other, peer) in self.nodes.iter().filter(|(other, _)| **other != id) {
            peer.wire.disconnect(id);
            self.nodes[&id].wire.disconnect(*other);
        }
    }

    /// Waits for a leader, and returns the one with the highest term.
    fn leader(&self) -> NodeId {
        wait_for("a leader", || {
            let statuses =
                self.nodes.iter().filter_map(|(id, running)| Some((*id, running.node.status()?)));
            let leaders = statuses.filter(|(_, status)| status.role == RoleName::Leader);
            leaders.max_by_key(|(_, status)| status.term).map(|(id, _)| id)
        })
    }

    /// Proposes a membership change until it succeeds.
    fn change(&self, change: Change) {
        wait_for("a membership change", || self.nodes[&self.leader()].node.change(&[change]).ok());
    }

    /// Proposes a command until it succeeds, and waits until this number of nodes has applied it.
    fn commit(&self, command: &[u8], nodes: usize) -> Index {
        let index = wait_for("a commit", || {
            let pending = self.nodes[&self.leader()].node.submit(command.to_vec());
            pending.wait_timeout(Duration::from_secs(1)).ok()?.ok()
        });
        wait_until("enough nodes have applied it", || {
            let statuses = self.nodes.values().filter_map(|running| running.node.status());
            statuses.filter(|status| status.applied >= index).count() >= nodes
        });
        index
    }
}

#[test]
fn a_leader_that_was_killed_or_isolated_catches_up() {
    let mut cluster = Cluster::new(None);
    // This command is larger than the socket buffers.
    let large = vec![7; 3 << 20];
    let index = cluster.commit(&large, 3);
    assert_eq!(cluster.applied.commands.lock()[&index].len(), large.len());

    for round in 0..3 {
        kill_and_restart_the_leader(&mut cluster, round);
        isolate_and_reconnect_the_leader(&cluster, round);
    }
}

fn kill_and_restart_the_leader(cluster: &mut Cluster, round: u8) {
    let leader = cluster.leader();
    cluster.kill(leader);
    cluster.commit(&[1, round], 2);

    cluster.start(leader);
    cluster.commit(&[2, round], 3);
}

fn isolate_and_reconnect_the_leader(cluster: &Cluster, round: u8) {
    let leader = cluster.leader();
    cluster.isolate(leader);
    wait_until("another node is elected", || cluster.leader() != leader);
    let index = cluster.commit(&[3, round], 2);
    assert!(cluster.nodes[&leader].node.status().unwrap().applied < index);

    cluster.connect(leader);
    cluster.commit(&[4, round], 3);
}

#[test]
fn snapshots_and_membership_changes_work_over_tcp() {
    let mut cluster = Cluster::new(None);
    catch_up_from_a_snapshot(&mut cluster);
    replace_a_founder(&mut cluster);
}

/// Node 3 misses so many commands that the others have compacted them.
fn catch_up_from_a_snapshot(cluster: &mut Cluster) {
    let first = cluster.commit(&[0], 3);
    cluster.kill(3);
    for number in 0..60 {
        cluster.commit(&[1, number], 2);
    }

    cluster.start(3);
    cluster.commit(&[2], 3);
    assert!(cluster.applied.restored.load(Ordering::SeqCst) > first, "no snapshot was needed");
}

/// Adds node 4, and removes node 1 or 2. The leader is neither removed nor isolated.
fn replace_a_founder(cluster: &mut Cluster) {
    cluster.start(4);
    cluster.change(Change::Voter(4));
    cluster.commit(&[3], 4);

    let [kept, removed] = if cluster.leader() == 1 { [1, 2] } else { [2, 1] };
    cluster.change(Change::Remove(removed));
    cluster.kill(removed);

    // With another founder isolated, a majority needs the new node.
    let isolated = if cluster.leader() == 3 { kept } else { 3 };
    cluster.isolate(isolated);
    cluster.commit(&[4], 2);
    cluster.connect(isolated);
    cluster.commit(&[5], 3);
}

#[test]
fn no_acknowledged_command_is_lost_under_random_faults() {
    chaos_test(Cluster::new(None));
}

/// Connections also break in the middle of a TLS record or a handshake.
#[test]
fn no_acknowledged_command_is_lost_under_random_faults_with_tls() {
    chaos_test(Cluster::new(Some(Authority::new("ours"))));
}

/// Clients propose commands while connections break, and nodes are isolated or killed.
fn chaos_test(cluster: Cluster) {
    let min_rounds = if is_deep() { 400 } else { 40 };
    let cluster = RwLock::new(cluster);
    let should_stop = AtomicBool::new(false);
    let acknowledged = Mutex::new(Vec::new());
    let run_client = |client: u8| {
        let mut number = 0_u32;
        while !should_stop.load(Ordering::SeqCst) {
            number += 1;
            let command = [&[client][..], &number.to_le_bytes()].concat();
            let is_acknowledged = try_each_node(&cluster, &command);
            if is_acknowledged {
                acknowledged.lock().push(command);
            }
        }
    };

    thread::scope(|scope| {
        defer! { should_stop.store(true, Ordering::SeqCst) }
        for client in 0..3 {
            scope.spawn(move || run_client(client));
        }
        let mut rng = Rng::new(5);
        let mut rounds = 0;
        // A slow machine needs more rounds for the same number of commands.
        while rounds < min_rounds || acknowledged.lock().len() <= 200 {
            assert!(rounds < 10 * min_rounds, "too few commands were acknowledged");
            inject_fault(&cluster, &mut rng);
            pause(Duration::from_millis(50));
            rounds += 1;
        }
    });

    let cluster = cluster.into_inner();
    cluster.commit(b"the last", 3);
    let applied: BTreeSet<Vec<u8>> = cluster.applied.commands.lock().values().cloned().collect();
    for command in acknowledged.into_inner() {
        assert!(applied.contains(&command), "{command:?} was acknowledged and then lost");
    }
}

/// Returns whether any node has acknowledged the command.
fn try_each_node(cluster: &RwLock<Cluster>, command: &[u8]) -> bool {
    for id in 1..=3 {
        let node = cluster.read().nodes.get(&id).map(|running| Arc::clone(&running.node));
        let Some(pending) = node.map(|node| node.submit(command)) else { continue };
        if let Ok(Ok(_)) = pending.wait_timeout(Duration::from_millis(200)) {
            return true;
        }
    }
    false
}

/// Restarts a random node, isolates it for a while, or only breaks its connections.
fn inject_fault(cluster: &RwLock<Cluster>, rng: &mut Rng) {
    let id = 1 + rng.below(3);
    match rng.below(4) {
        0 => {
            cluster.write().kill(id);
            cluster.write().start(id);
        }
        1 => {
            cluster.read().isolate(id);
            // This is long enough for an election, if the node was the leader.
            pause(Duration::from_millis(400));
            cluster.read().connect(id);
        }
        _ => {
            cluster.read().isolate(id);
            cluster.read().connect(id);
        }
    }
}
