//! Three nodes in one process, compared with `TiKV`'s `raft` crate on the same write-ahead log.
//!
//! One client keeps a fixed number of commands in flight. The network is a function call and the
//! state machine does nothing, so the time is that of the protocol and of its log.

use std::collections::VecDeque;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use benches::{Contender, Scenario, raft_rs, settings};
use criterion::{Criterion, criterion_group, criterion_main};
use raft_cluster::disk::Folder;
use raft_cluster::{Answerer, Config, Index, Machine, Network, Node, NodeId, Request};
use wal::{Options, Record, Wal};

/// The peer in `raft_rs` proposes the same bytes.
const COMMAND: [u8; 64] = [7; 64];

/// A folder whose files are kept in memory.
const RAM_DISK: &str = "/dev/shm";

/// `raft-cluster/memory` by commands: the number of commands in flight, with the logs in memory.
fn memory(criterion: &mut Criterion) {
    compare(criterion, "raft-cluster/memory", RAM_DISK);
}

/// `raft-cluster/durable` by commands: the number of commands in flight, each until the leader has
/// applied it.
fn durable(criterion: &mut Criterion) {
    compare(criterion, "raft-cluster/durable", env!("CARGO_TARGET_TMPDIR"));
}

/// Measures both implementations, with their logs in folders below `parent`.
fn compare(criterion: &mut Criterion, name: &str, parent: &str) {
    let nodes = start_cluster(parent);
    let mut scenario = Scenario::new(criterion, name);
    let leader = nodes[0].get().unwrap();
    let propose_to_raft_rs = raft_rs::start(|id| {
        let folder = fresh_folder(parent, "raft-rs", id);
        let (log, _) = Wal::open(folder, &Options::new(id), |_| ()).unwrap();
        move |entries: &[u8]| {
            log.force(&[Record::new(1, entries)]).unwrap();
        }
    });

    for in_flight in [1, 64, 1_024] {
        let time_cluster =
            pipelined(in_flight, || leader.submit(COMMAND), |command| command.wait().unwrap());
        let time_raft_rs =
            pipelined(in_flight, &propose_to_raft_rs, |applied| applied.recv().unwrap());
        let contenders = vec![
            Contender::new("raft-cluster", time_cluster),
            Contender::new("raft_rs", time_raft_rs),
        ];
        scenario.compare(in_flight, contenders);
    }
}

/// Returns the path for a node's log, and removes what an earlier run has left there.
fn fresh_folder(parent: &str, name: &str, id: NodeId) -> PathBuf {
    let folder = PathBuf::from(parent).join(format!("{name}-{id}"));
    let _ = fs::remove_dir_all(&folder);
    folder
}

/// Measures the time to apply some commands, with at most `in_flight` of them pending.
fn pipelined<P>(
    in_flight: usize,
    submit: impl Fn() -> P,
    wait: impl Fn(P),
) -> impl Fn(u64) -> Duration {
    move |commands| {
        let start = Instant::now();
        let mut pending = VecDeque::with_capacity(in_flight);
        for _ in 0..commands {
            if pending.len() == in_flight {
                wait(pending.pop_front().unwrap());
            }
            pending.push_back(submit());
        }
        for command in pending {
            wait(command);
        }
        start.elapsed()
    }
}

/// A state machine that ignores its commands.
struct NoState;

impl Machine for NoState {
    type Answer = ();

    fn apply(&mut self, _: Index, _: &[u8]) {}

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

/// The nodes with the ids 1 to 3, each set once it has started. They run until the process ends.
type Nodes = Arc<[OnceLock<Node<NoState>>; 3]>;

/// A network on which sending a request is a function call.
struct InProcess {
    from: NodeId,
    nodes: Nodes,
}

impl Network for InProcess {
    fn ask(&self, to: NodeId, request: Request, answer: Answerer) {
        if let Some(node) = self.nodes[to as usize - 1].get() {
            node.serve(self.from, request, answer);
        }
    }
}

/// Starts three nodes, and returns once node 1 is their leader.
fn start_cluster(parent: &str) -> Nodes {
    let nodes = Nodes::default();
    for id in 1..=3 {
        let mut config = Config::new(id, 1..=3).unwrap();
        // Node 1 is elected and remains the leader, even on a busy machine.
        config.election *= if id == 1 { 4 } else { 20 };
        let folder = fresh_folder(parent, "raft-cluster", id);
        let (disk, stored) = Folder::open(folder, id).unwrap();
        let network = Arc::new(InProcess { from: id, nodes: Arc::clone(&nodes) });
        let node = Node::start(config, stored, NoState, disk, network).unwrap();
        nodes[id as usize - 1].set(node).unwrap();
    }
    // Proposals fail until node 1 has been elected.
    let leader = nodes[0].get().unwrap();
    while leader.propose(COMMAND).is_err() {}
    nodes
}

criterion_group! { name = benches; config = settings(); targets = memory, durable }
criterion_main!(benches);
