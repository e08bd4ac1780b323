//! The histories of concurrent clients are linearizable, while messages are lost and nodes crash or
//! are isolated.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use raft_cluster::{Error, Index, Machine, NodeId, RoleName, Term};
use scopeguard::defer;
use simnet::Rng;
use simnet::linearizability::Operation;

use crate::cluster::{Cluster, Handle};
use crate::events::TIMEOUT;
use crate::gate::Mode;
use crate::network::Conditions;
use crate::register::{Op, Swap, assert_linearizable};

const MIN_HISTORIES: u64 = 14;
const MAX_HISTORIES: u64 = 200;
const FAULTS_PER_HISTORY: u32 = 4;
const CLIENTS: u64 = 4;
/// There are few keys, so that operations conflict.
const KEYS: u8 = 3;
/// After this time, a client records the outcome of its swap as unknown.
const SWAP_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Registers(BTreeMap<u8, u64>);

impl Machine for Registers {
    type Answer = u64;

    fn apply(&mut self, _: Index, command: &[u8]) -> u64 {
        let Swap { key, value } = Swap::from_bytes(command);
        self.0.insert(key, value).unwrap_or(0)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.iter().flat_map(|(&key, &value)| Swap { key, value }.to_bytes()).collect()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let swaps = snapshot.chunks(Swap::BYTES).map(Swap::from_bytes);
        self.0 = swaps.map(|swap| (swap.key, swap.value)).collect();
    }
}

/// The state that all clients share.
struct Shared {
    start: Instant,
    should_stop: AtomicBool,
    answers: AtomicU64,
    /// Each value is written only once.
    next_value: AtomicU64,
    nodes: Vec<Handle<Registers>>,
}

struct Client<'a> {
    rng: Rng,
    shared: &'a Shared,
    /// The index of the node that it sends its next request to.
    current_node: usize,
    history: Vec<Operation<Op, u64>>,
}

enum Response {
    Value(u64),
    /// The operation may still take effect.
    Unknown,
    /// The operation has had no effect, so it is left out of the history.
    Failed,
}

impl<'a> Client<'a> {
    fn new(rng: Rng, shared: &'a Shared) -> Self {
        Self { rng, shared, current_node: 0, history: Vec::new() }
    }

    fn run(mut self) -> Vec<Operation<Op, u64>> {
        while !self.shared.should_stop.load(SeqCst) {
            let key = self.rng.below(KEYS.into()) as u8;
            let value = self.shared.next_value.fetch_add(1, SeqCst);
            let is_read = self.rng.chance(400);
            self.perform(if is_read { Op::Read(key) } else { Op::Swap(Swap { key, value }) });
        }
        self.history
    }

    /// Reads every register, so that a lost write shows up in the history.
    fn read_all(mut self) -> Vec<Operation<Op, u64>> {
        let deadline = Instant::now() + TIMEOUT;
        // Only a successful read is added to the history.
        while self.history.len() < usize::from(KEYS) {
            assert!(Instant::now() < deadline, "no node answers");
            self.perform(Op::Read(self.history.len() as u8));
        }
        self.history
    }

    /// Sends one request and records it. Without an answer, it moves on to a random node.
    fn perform(&mut self, op: Op) {
        let called = self.shared.start.elapsed();
        match self.send(op) {
            Response::Value(value) => {
                let answered = Some((self.shared.start.elapsed(), value));
                self.history.push(Operation { op, called, answered });
                self.shared.answers.fetch_add(1, SeqCst);
                return;
            }
            Response::Unknown => self.history.push(Operation { op, called, answered: None }),
            Response::Failed => {}
        }
        self.current_node = self.rng.below(self.shared.nodes.len() as u64) as usize;
        thread::yield_now();
    }

    fn send(&self, op: Op) -> Response {
        let node = &self.shared.nodes[self.current_node];
        match op {
            Op::Read(key) => {
                let read = move |registers: &Registers| registers.0.get(&key).copied().unwrap_or(0);
                match node.with(|node| node.read(read)) {
                    Some(Ok(value)) => Response::Value(value),
                    Some(Err(_)) | None => Response::Failed,
                }
            }
            Op::Swap(swap) => {
                let pending = node.with(|node| node.submit(swap.to_bytes()));
                let Some(pending) = pending else { return Response::Failed };
                match pending.wait_timeout(SWAP_TIMEOUT) {
                    Ok(Ok(previous)) => Response::Value(previous),
                    Ok(Err(Error::Unknown)) | Err(_) => Response::Unknown,
                    Ok(Err(_)) => Response::Failed,
                }
            }
        }
    }
}

/// Crashes and isolates nodes, mostly leaders.
struct FaultInjector<'a> {
    cluster: Cluster<Registers>,
    shared: &'a Shared,
    rng: Rng,
    terms_with_leader: BTreeSet<Term>,
}

impl FaultInjector<'_> {
    fn run(&mut self) {
        for _ in 0..FAULTS_PER_HISTORY {
            self.let_clients_work();
            let random_node = 1 + self.rng.below(self.shared.nodes.len() as u64);
            let targets_leader = self.rng.chance(700);
            let leader = self.cluster.find_leader().filter(|_| targets_leader);
            let target = leader.unwrap_or(random_node);
            let is_crash = self.rng.chance(500);
            if is_crash { self.crash(target) } else { self.isolate(target) }
        }
        self.let_clients_work();
    }

    fn crash(&mut self, id: NodeId) {
        // The disk fails first, so that no pending write is completed during the shutdown.
        let gate = Arc::clone(&self.cluster.disks[&id].gate);
        gate.set(Mode::Fail);
        self.cluster.kill(id);
        gate.open();
        self.let_clients_work();
        self.cluster.start(id);
    }

    fn isolate(&mut self, id: NodeId) {
        self.cluster.isolate([id]);
        self.let_clients_work();
        self.cluster.heal([id]);
    }

    /// Waits for 30 more answers, but no longer than a few election timeouts.
    fn let_clients_work(&mut self) {
        let target = self.shared.answers.load(SeqCst) + 30;
        self.cluster.events.poll(Duration::from_millis(300), || {
            let statuses = self.cluster.nodes().filter_map(|node| node.status());
            let leaders = statuses.filter(|status| status.role == RoleName::Leader);
            self.terms_with_leader.extend(leaders.map(|status| status.term));
            (self.shared.answers.load(SeqCst) >= target).then_some(())
        });
    }
}

/// What has happened in all histories together.
#[derive(Debug, Default)]
struct Coverage {
    operations: usize,
    unknown_outcomes: usize,
    leader_changes: usize,
}

impl Coverage {
    fn is_enough(&self) -> bool {
        self.operations > 1_000 && self.unknown_outcomes > 5 && self.leader_changes >= 14
    }
}

/// Starts three or five nodes, on a network that loses 0%, 2% or 4% of the messages.
fn start_cluster(seed: u64) -> Cluster<Registers> {
    let nodes = if seed.is_multiple_of(2) { 3 } else { 5 };
    let cluster =
        Cluster::with_machine(nodes, |config| config.snapshot_after = 4_000, Registers::default);
    cluster.network.set(Conditions {
        loss_percent: [0, 2, 4][seed as usize % 3],
        max_delay: Duration::from_micros(1_500),
        ..Conditions::default()
    });
    cluster
}

/// Runs the clients while faults are injected, and checks their history.
fn check_one_history(seed: u64, coverage: &mut Coverage) {
    let cluster = start_cluster(seed);
    let shared = &Shared {
        start: Instant::now(),
        should_stop: AtomicBool::new(false),
        answers: AtomicU64::new(0),
        next_value: AtomicU64::new(1),
        nodes: cluster.handles(),
    };
    let mut rng = Rng::new(seed);
    let terms_with_leader = BTreeSet::from([cluster.term()]);
    let mut injector = FaultInjector { cluster, shared, rng: rng.fork(), terms_with_leader };

    let mut history = Vec::new();
    thread::scope(|scope| {
        let mut clients = Vec::new();
        for _ in 0..CLIENTS {
            let client = Client::new(rng.fork(), shared);
            clients.push(scope.spawn(|| client.run()));
        }
        {
            defer! { shared.should_stop.store(true, SeqCst) }
            injector.run();
        }
        for client in clients {
            history.extend(client.join().unwrap());
        }
    });
    history.extend(Client::new(rng, shared).read_all());

    coverage.operations += history.len();
    coverage.unknown_outcomes += history.iter().filter(|call| call.answered.is_none()).count();
    coverage.leader_changes += injector.terms_with_leader.len() - 1;
    assert_linearizable(history);
}

#[test]
fn every_history_is_linearizable() {
    let mut coverage = Coverage::default();
    // Less happens in each history on a slow machine, so it may need more of them.
    let mut seed = 0;
    while seed < MIN_HISTORIES || !coverage.is_enough() {
        assert!(seed < MAX_HISTORIES, "too little happened to prove anything: {coverage:?}");
        seed += 1;
        check_one_history(seed, &mut coverage);
    }

    let operations = coverage.operations;
    writeln!(io::stderr(), "COUNT raft_nodes_checked_operations={operations}")
        .expect("stderr is open");
}
