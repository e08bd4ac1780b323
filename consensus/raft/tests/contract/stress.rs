//! A stress test on real threads: clients propose commands while Raft nodes restart at random.
//!
//! Afterwards all nodes must have applied the same commands, and those must agree with what the
//! clients were told. `STRESS_SECONDS=180` makes the run longer.
//!
//! `main.rs` compiles this file once per variant, together with the `Cluster` of that variant.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use std::{env, thread};

use crossbeam_channel::bounded;
use raft::{NodeId, ProposeError};

use super::cluster::{ALL, Cluster};
use crate::TIMEOUT;

/// These commands mark the start and the end of a round.
const FIRST: u32 = 0;
const LAST: u32 = u32::MAX;

const CLIENTS: u32 = 3;
const COMMANDS_PER_CLIENT: u32 = 200;
const RESTARTS_PER_ROUND: u32 = 2;

#[test]
fn random_operations_never_lose_or_repeat_a_command() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        // The round runs on its own thread, so that a deadlock fails the test instead of hanging it.
        let (done, finished) = bounded(1);
        thread::spawn(move || {
            run_round();
            done.send(()).unwrap();
        });
        finished.recv_timeout(TIMEOUT).expect("the round panicked or hangs");
    }
}

/// What a client was told about one of its commands.
struct Outcome {
    command: u32,
    result: Result<u32, ProposeError>,
}

/// Restarts random nodes while clients propose unique commands, then compares the logs.
fn run_round() {
    let cluster = &Cluster::new();
    commit_marker(cluster, FIRST);

    let mut outcomes = Vec::new();
    thread::scope(|scope| {
        let mut clients = Vec::new();
        for client in 0..CLIENTS {
            clients.push(scope.spawn(move || run_client(cluster, client)));
        }
        for _ in 0..RESTARTS_PER_ROUND {
            let id = random_node();
            cluster.stop(id);
            cluster.start(id);
        }
        for client in clients {
            outcomes.extend(client.join().unwrap());
        }
    });

    commit_marker(cluster, LAST);
    let log = client_commands(cluster, 1);
    for id in ALL {
        assert_eq!(client_commands(cluster, id), log, "node {id} diverged");
    }

    let applied: BTreeSet<_> = log.iter().collect();
    assert_eq!(applied.len(), log.len(), "a command was applied twice");
    for Outcome { command, result } in outcomes {
        match result {
            Ok(_) => assert!(applied.contains(&command), "{command} was lost"),
            Err(ProposeError::NotLeader { .. }) => assert!(!applied.contains(&command)),
            Err(ProposeError::Unknown) => {}
        }
    }
}

/// Tries each node until one commits the marker. An error is retried, so it may be applied twice.
fn commit_marker(cluster: &Cluster, marker: u32) {
    for id in ALL.into_iter().cycle() {
        let result = cluster.node(id).unwrap().propose(marker, Duration::from_secs(1));
        if result.is_ok() {
            return;
        }
        thread::yield_now();
    }
}

/// Returns the commands that a node has applied by the end of the round, without the markers.
fn client_commands(cluster: &Cluster, id: NodeId) -> Vec<u32> {
    let mut commands = cluster.applied_through(id, LAST);
    commands.retain(|&command| command != FIRST && command != LAST);
    commands
}

/// Proposes each of the client's commands once, to a node that may or may not be the leader.
fn run_client(cluster: &Cluster, client: u32) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for number in 1..=COMMANDS_PER_CLIENT {
        let command = client * COMMANDS_PER_CLIENT + number;
        let Some(node) = cluster.node(random_node()) else { continue };

        // The timeouts are so short that some of them expire while the command is replicated.
        let timeout = Duration::from_micros(fastrand::u64(..2_000));
        let result = node.propose(command, timeout);
        outcomes.push(Outcome { command, result });
    }
    outcomes
}

fn random_node() -> NodeId {
    fastrand::u64(1..=3)
}
