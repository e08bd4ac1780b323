//! Three nodes in one process, on the low-level `Node` API with a custom network. The leader
//! crashes twice while commands are in flight, and all acknowledged commands end up on all three
//! nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::{env, fs, process, thread};

use parking_lot::Mutex;
use raft_cluster::disk::Folder;
use raft_cluster::{
    Answerer, Config, Index, Machine, Network, Node, NodeId, Pending, Request, RoleName,
};

const IDS: RangeInclusive<NodeId> = 1..=3;
/// The number of commands, each of which adds one number to the set.
const COMMANDS: usize = 3_000;
const CRASHES: u64 = 2;

fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::temp_dir().join(format!("cluster-{}", process::id()));
    let nodes = Nodes::default();
    for id in IDS {
        start(&nodes, &folder, id, id)?;
    }
    replicate_despite_crashes(&nodes, &folder)?;
    for id in IDS {
        let node = Arc::clone(&nodes.lock()[&id]);
        while node.read_stale(|numbers| numbers.0.len())? < COMMANDS {
            thread::yield_now(); // A follower learns of a commit slightly later.
        }
        println!("Node {id} has all 3,000.");
    }
    for id in IDS {
        crash(&nodes, id);
    }
    Ok(fs::remove_dir_all(&folder)?)
}

/// Submits the numbers in rounds until all are acknowledged. The first rounds crash the leader.
fn replicate_despite_crashes(nodes: &Nodes, folder: &Path) -> Result<(), Box<dyn Error>> {
    let mut remaining: Vec<u64> = (0..COMMANDS as u64).collect();
    for crashes in 1..=CRASHES {
        let round = Round::submit(nodes, &remaining);
        println!("It crashes while they are in flight.");
        crash(nodes, round.leader);
        let run = *IDS.end() + crashes;
        start(nodes, folder, round.leader, run)?;
        remaining = round.wait();
    }
    loop {
        remaining = Round::submit(nodes, &remaining).wait();
        if remaining.is_empty() {
            return Ok(());
        }
    }
}

/// The commands that were submitted to one leader.
struct Round {
    leader: NodeId,
    in_flight: BTreeMap<u64, Pending<()>>,
}

impl Round {
    /// Submits one command per number to the leader, without waiting for the results.
    fn submit(nodes: &Nodes, numbers: &[u64]) -> Self {
        let (leader, node) = wait_for_leader(nodes);
        println!("Node {leader} leads. {} numbers are not acknowledged yet.", numbers.len());
        let mut in_flight = BTreeMap::new();
        for &number in numbers {
            let command = node.submit(number.to_le_bytes());
            in_flight.insert(number, command);
        }
        Self { leader, in_flight }
    }

    /// Waits for all commands, and returns the numbers that were not acknowledged.
    fn wait(self) -> Vec<u64> {
        let mut failed = Vec::new();
        for (number, command) in self.in_flight {
            let outcome = command.wait();
            if outcome.is_err() {
                failed.push(number);
            }
        }
        failed
    }
}

/// The replicated state. It is a set, so proposing a number twice does no harm.
#[derive(Default)]
struct Numbers(BTreeSet<u64>);

impl Machine for Numbers {
    type Answer = ();

    fn apply(&mut self, _: Index, command: &[u8]) {
        let (numbers, _) = command.as_chunks();
        self.0.extend(numbers.iter().copied().map(u64::from_le_bytes));
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.iter().flat_map(|number| number.to_le_bytes()).collect()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0.clear();
        // A snapshot has the same format as a command, and `apply` ignores the index.
        self.apply(0, snapshot);
    }
}

/// The running nodes.
type Nodes = Arc<Mutex<BTreeMap<NodeId, Arc<Node<Numbers>>>>>;

/// An in-process network is a function call. If the target is down, `answer` is dropped.
struct InProcess {
    from: NodeId,
    nodes: Nodes,
}

impl Network for InProcess {
    fn ask(&self, to: NodeId, request: Request, answer: Answerer) {
        let node = self.nodes.lock().get(&to).cloned();
        if let Some(node) = node {
            node.serve(self.from, request, answer);
        }
    }
}

/// `run` counts the starts, so that each one gets different random timeouts.
fn start(nodes: &Nodes, folder: &Path, id: NodeId, run: u64) -> Result<(), Box<dyn Error>> {
    let (disk, stored) = Folder::open(folder.join(id.to_string()), id)?;
    let mut config = Config::new(id, IDS)?;
    config.seed = run * 10 + id;
    let network = Arc::new(InProcess { from: id, nodes: Arc::clone(nodes) });
    let node = Arc::new(Node::start(config, stored, Numbers::default(), disk, network)?);
    nodes.lock().insert(id, node);
    Ok(())
}

fn wait_for_leader(nodes: &Nodes) -> (NodeId, Arc<Node<Numbers>>) {
    loop {
        let all = nodes.lock().clone();
        let is_leader =
            |node: &Node<_>| node.status().is_some_and(|status| status.role == RoleName::Leader);
        if let Some(leader) = all.into_iter().find(|(_, node)| is_leader(node)) {
            return leader;
        }
        thread::yield_now();
    }
}

/// Stops a node abruptly. Anything that it had not written is lost.
fn crash(nodes: &Nodes, id: NodeId) {
    let node = nodes.lock().remove(&id);
    let Some(mut node) = node else { return };
    node.close();
    while let Err(in_use) = Arc::try_unwrap(node) {
        node = in_use; // Another node may be calling it.
        thread::yield_now();
    }
}
