//! A chaos test of the example `kv_store`: its processes are killed while clients compete for keys.
//!
//! The nodes are copies of this test program. `CHAOS_SECONDS=600` makes the run longer.

#[expect(clippy::disallowed_methods, reason = "examples may sleep")]
#[path = "../../examples/kv_store/store.rs"]
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use crossbeam_channel::{Receiver, Sender, bounded};
use raft::{NodeId, ProposeError};
use store::{Client, Command, Reply};
use tcp_cluster::folder::SETTINGS;
use tcp_cluster::process::{Process, exit_with_parent, free_addresses};

use crate::TIMEOUT;

const TEST: &str = "kv_store_stress::the_history_is_linearizable_although_nodes_are_killed";
/// In a node's process, this variable holds the arguments of `run_node` as JSON.
const NODE: &str = "KV_STORE_NODE";

const KEYS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: usize = 4;

#[test]
fn the_history_is_linearizable_although_nodes_are_killed() {
    if let Ok(json) = env::var(NODE) {
        exit_with_parent();
        let (id, folder, addresses): (_, PathBuf, Vec<_>) = serde_json::from_str(&json).unwrap();
        // A node can be killed during its first start. A real script must never decide this.
        let is_new = !folder.join(SETTINGS).exists();
        store::run_node(id, &folder, is_new, &addresses).unwrap();
    }

    let seconds = env::var("CHAOS_SECONDS").map_or(0, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs(seconds);
    run_faults(&[Fault::Leader, Fault::All, Fault::Random, Fault::Leader]);
    while Instant::now() < end {
        // Each round has a new cluster, because a restarted node reads its whole log.
        let kinds = [Fault::Leader, Fault::Random, Fault::All];
        run_faults(&[(); 30].map(|()| fastrand::choice(kinds).unwrap()));
    }
}

#[test]
#[ignore = "measures real time, so it needs a quiet machine"]
fn twenty_rolling_restarts_never_pause_the_clients_for_three_seconds() {
    let mut longest = Duration::ZERO;
    run_round(|cluster, replies| {
        wait_for_progress(replies);
        // The next node is killed at once, before the previous one has caught up.
        for id in [1, 2, 3].repeat(20) {
            cluster.kill(&[id]);
            for _ in 0..10 {
                let start = Instant::now();
                wait_for_progress(replies);
                longest = longest.max(start.elapsed());
            }
            cluster.start_missing();
        }
    });
    println!("the longest pause took {longest:.1?}");
    assert!(longest < Duration::from_secs(3));
}

#[test]
fn a_write_is_not_sent_to_a_frozen_node_and_so_can_be_retried() {
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    let put = Command::Put { key: "a".into(), value: "b".into() };
    let reply = Client::new(&[frozen.local_addr().unwrap()]).send(&put).unwrap();
    assert_eq!(reply, Err(ProposeError::NotLeader { leader: None }));
}

#[test]
fn a_client_with_another_list_is_refused_and_told_the_list_that_the_folder_records() {
    let folder = tempfile::tempdir().unwrap();
    let [a, b, c] = free_addresses(3).unwrap()[..] else { unreachable!() };
    // As on real machines, two nodes have the same port. The second one never runs.
    let twin = SocketAddr::from(([127, 0, 0, 2], a.port()));
    let _node = start_node(1, folder.path(), &[a, twin, b]);
    let settings = format!("node 1 of the store on {a} {twin} {b}");

    for list in [&[a][..], &[a, twin, b, c], &[a, twin, c], &[a, b, twin], &[twin, a, b]] {
        let start = Instant::now();
        let refusal = loop {
            let mut client = Client::new(list);
            client.current = list.iter().position(|&address| address == a).unwrap();
            if let Err(refusal) = client.send(&Command::Get { key: "a".into() }) {
                break refusal.to_string();
            }
            assert!(start.elapsed() < TIMEOUT, "{list:?} is not refused");
        };
        assert!(refusal.contains(&settings), "{refusal}");
    }
    assert!(fs::read_to_string(folder.path().join(SETTINGS)).unwrap().contains(&settings));
}

#[test]
fn a_first_start_on_a_busy_port_leaves_no_folder() {
    let parent = tempfile::tempdir().unwrap();
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let folder = parent.path().join("1");
    store::run_node(1, &folder, true, &[busy.local_addr().unwrap()]).unwrap_err();
    assert!(!folder.exists());
}

/// Says which nodes are killed together.
#[derive(Clone, Copy)]
enum Fault {
    Leader,
    Random,
    All,
}

/// A command that a client sent once, and what it was told.
#[derive(Debug)]
struct Operation {
    command: Command,
    reply: Reply,
    start: Instant,
    end: Instant,
}

impl Operation {
    fn run(client: &mut Client<'_>, command: Command) -> Self {
        let start = Instant::now();
        let reply = client.send(&command).unwrap();
        Self { command, reply, start, end: Instant::now() }
    }
}

fn run_faults(faults: &[Fault]) {
    run_round(|cluster, replies| {
        for fault in faults {
            let leader = wait_for_progress(replies);
            match fault {
                Fault::Leader => cluster.kill(&[leader]),
                Fault::Random => cluster.kill(&[fastrand::u64(1..=3)]),
                Fault::All => cluster.kill(&[1, 2, 3]),
            }
            // Sometimes two nodes go on to commit entries that the third misses.
            if cluster.running.len() == 2 && fastrand::bool() {
                wait_for_progress(replies);
            }
            cluster.start_missing();

            // Sometimes another node is killed during the recovery or the election.
            if fastrand::bool() {
                for _ in 0..fastrand::usize(..150) {
                    replies.recv_timeout(TIMEOUT).unwrap();
                }
                cluster.kill(&[fastrand::u64(1..=3)]);
                cluster.start_missing();
            }
        }
    });
}

/// Runs clients on a new cluster until `disturb` returns, and checks their history.
fn run_round(disturb: impl FnOnce(&mut Cluster<'_>, &Receiver<Option<NodeId>>)) {
    let folder = tempfile::tempdir().unwrap();
    let addresses = &free_addresses(3).unwrap();
    let mut cluster =
        Cluster { folder: folder.path(), addresses, running: BTreeMap::new(), kills: 0 };
    cluster.start_missing();

    let history = Mutex::new(Vec::new());
    thread::scope(|scope| {
        // The clients stop when `replies` is dropped, which a panic does too.
        let (report, replies) = bounded(0);
        for id in 0..CLIENTS {
            let report = report.clone();
            let history = &history;
            scope.spawn(move || run_client(id, addresses, history, &report));
        }

        disturb(&mut cluster, &replies);
        wait_for_progress(&replies);
    });

    // Read every key after a last restart, so that the last writes cannot be lost unnoticed.
    let mut history = history.into_inner().unwrap();
    cluster.kill(&[1, 2, 3]);
    cluster.start_missing();
    let mut client = Client::new(addresses);
    for key in KEYS {
        let start = Instant::now();
        loop {
            let read = Operation::run(&mut client, Command::Get { key: key.into() });
            if read.reply.is_ok() {
                history.push(read);
                break;
            }
            assert!(start.elapsed() < TIMEOUT, "the cluster has not recovered");
        }
    }

    for key in KEYS {
        check_linearizable(key, &history);
    }
    let acknowledged = history.iter().filter(|operation| operation.reply.is_ok()).count();
    println!("{} kills, {acknowledged} acknowledged operations", cluster.kills);
}

/// Reads and writes random keys. Each value is written once, which makes the history easy to check.
///
/// After each operation it reports the node that has acknowledged it, if one has.
fn run_client(
    id: usize,
    addresses: &[SocketAddr],
    history: &Mutex<Vec<Operation>>,
    report: &Sender<Option<NodeId>>,
) {
    let mut client = Client::new(addresses);
    for number in 0_u64.. {
        let key = fastrand::choice(KEYS).unwrap().to_owned();
        let command = if fastrand::bool() {
            Command::Put { key, value: format!("{id}-{number}") }
        } else {
            Command::Get { key }
        };
        let operation = Operation::run(&mut client, command);
        let leader = operation.reply.is_ok().then_some(client.current as NodeId + 1);
        history.lock().unwrap().push(operation);
        if report.send(leader).is_err() {
            return;
        }
    }
}

/// Waits until some operations have been acknowledged, and returns the leader.
fn wait_for_progress(replies: &Receiver<Option<NodeId>>) -> NodeId {
    let mut leader = 0;
    for _ in 0..fastrand::usize(10..100) {
        let deadline = Instant::now() + TIMEOUT;
        leader = loop {
            assert!(Instant::now() < deadline, "the cluster makes no progress");
            if let Ok(Some(node)) = replies.recv_deadline(deadline) {
                break node;
            }
        };
    }
    leader
}

struct Cluster<'a> {
    folder: &'a Path,
    addresses: &'a [SocketAddr],
    running: BTreeMap<NodeId, Process>,
    kills: usize,
}

impl Cluster<'_> {
    fn start_missing(&mut self) {
        for id in 1..=3 {
            let folder = self.folder.join(id.to_string());
            self.running.entry(id).or_insert_with(|| start_node(id, &folder, self.addresses));
        }
    }

    /// Kills all of these nodes before it waits for any of them.
    fn kill(&mut self, ids: &[NodeId]) {
        for id in ids {
            let Process(child) = self.running.get_mut(id).unwrap();
            assert_eq!(child.try_wait().unwrap(), None, "node {id} has exited by itself");
            child.kill().unwrap();
            self.kills += 1;
        }
        self.running.retain(|id, _| !ids.contains(id));
    }
}

fn start_node(id: NodeId, folder: &Path, addresses: &[SocketAddr]) -> Process {
    let mut command = process::Command::new(env::current_exe().unwrap());
    command.args(["--exact", TEST, "--nocapture"]).stdout(Stdio::null());
    command.env(NODE, serde_json::to_string(&(id, folder, addresses)).unwrap());
    Process::spawn(&mut command).unwrap()
}

/// The period in which a key must have had one value, according to the operations on that value.
struct Period {
    /// It was written by this time, when the first of them ended.
    written_by: Instant,
    /// It was not overwritten before this time, when the last of them started.
    kept_until: Instant,
}

/// Panics unless the operations on `key` can be put in an order that agrees with real time.
///
/// With unique values no search is needed (Gibbons and Korach, "Testing Shared Memories"): such an
/// order exists unless a value is read before it is written, or two values must each precede the
/// other. A `Put` also counts as a read of the value that it replaces, so a lost write is noticed
/// even if the next operation overwrites it.
fn check_linearizable(key: &str, history: &[Operation]) {
    let operations = history.iter().filter(|operation| match &operation.command {
        Command::Put { key: other, .. } | Command::Get { key: other } => other == key,
    });
    // Every operation is after `beginning`, when the key had no value.
    let first_start = history.iter().map(|operation| operation.start).min().unwrap();
    let beginning = first_start.checked_sub(Duration::from_millis(1)).unwrap();
    let mut periods =
        BTreeMap::from([(None, Period { written_by: beginning, kept_until: beginning })]);

    let mut write_starts = BTreeMap::from([(None, beginning)]);
    for write in operations.clone() {
        let Command::Put { value, .. } = &write.command else { continue };
        let written_by = match write.reply {
            Ok(_) => write.end,
            Err(ProposeError::Unknown) => Instant::now(), // It may take effect later, or never.
            Err(ProposeError::NotLeader { .. }) => continue,
        };
        periods.insert(Some(value), Period { written_by, kept_until: write.start });
        write_starts.insert(Some(value), write.start);
    }

    let mut replaced = BTreeSet::new();
    for read in operations {
        let Ok(value) = &read.reply else { continue };
        let value = value.as_ref();
        let was_written = write_starts.get(&value).is_some_and(|&start| start <= read.end);
        assert!(was_written, "this returned a value that was refused or not sent yet: {read:?}");
        if matches!(read.command, Command::Put { .. }) {
            let is_first = replaced.insert(value);
            assert!(is_first, "a write was lost, because this value was replaced twice: {read:?}");
        }
        let period = periods.get_mut(&value).unwrap();
        period.written_by = period.written_by.min(read.end);
        period.kept_until = period.kept_until.max(read.start);
    }

    let precedes = |one: &Period, other: &Period| one.written_by < other.kept_until;
    for (position, (value, period)) in periods.iter().enumerate() {
        for (other_value, other) in periods.iter().take(position) {
            let is_cycle = precedes(period, other) && precedes(other, period);
            assert!(!is_cycle, "a stale read or a lost write of {value:?} or {other_value:?}");
        }
    }
}
