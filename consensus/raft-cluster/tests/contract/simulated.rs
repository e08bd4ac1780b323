//! Runs the rules of Raft in simnet, with crashes, partitions, slow disks and clock drift.
//!
//! Safety is checked after every event. Liveness is checked once the faults have ended.

mod client;
mod disk;
mod forward;
mod invariants;
mod machine;
mod oracle;
mod process;
mod register;
mod run;

use std::io::{self, Write as _};
use std::rc::Rc;
use std::time::Duration;

use raft_cluster::NodeId;
use simnet::{Rng, World};

use oracle::Counts;
use process::Node;
use run::{ELECTION, Plan, RECOVERY_TIME, Run, ms};

const SEEDS: u64 = 1000;

/// Prints a line that the test harness does not capture.
fn report(line: &str) {
    writeln!(io::stderr(), "{line}").expect("stderr is open");
}

/// What has happened in all runs together.
#[derive(Default)]
struct Totals {
    elections: usize,
    commits: u64,
    checked_operations: usize,
    crashes: u64,
    lost_writes: u64,
    clients: Counts,
    /// The longest time from the end of the faults until a new write was committed.
    slowest_recovery: Duration,
}

impl Totals {
    fn run(&mut self, seed: u64, plan: &Plan) {
        let mut run = Run::new(seed, plan, ms(0)..=ms(6));
        run.inject_faults(plan);
        let counts = run.world.counts().clone();
        assert!(!counts.is_fault_free(), "no fault was injected");
        assert!(run.oracle.borrow().last_committed() > 0, "nothing was committed");

        let recovery = run.recover();
        self.checked_operations += run.check_linearizability();

        self.slowest_recovery = self.slowest_recovery.max(recovery);
        self.elections += run.elections();
        self.crashes += counts.crashes;
        self.lost_writes += counts.lost_writes;
        let oracle = run.oracle.borrow();
        self.commits += oracle.last_committed();
        self.clients.add(&oracle.counts);
    }

    /// Checks that the runs have exercised the rare cases too.
    fn check_coverage(&self) {
        let clients = &self.clients;
        let rare = [clients.superseded, clients.unknown, clients.failed_reads, clients.full];
        assert!(rare.iter().all(|count| *count > 20), "too few rare outcomes: {rare:?}");
        assert!(self.elections > 1_500 && self.crashes > 500 && self.lost_writes > 50);
        assert!(clients.restored_snapshots > 500 && clients.transfers > 200);
        let forwarded =
            [clients.forwarded_writes, clients.failed_forwards, clients.forwarded_reads];
        assert!(forwarded.iter().all(|count| *count > 200), "too few forwarded: {forwarded:?}");
        assert!(self.slowest_recovery > ELECTION, "no recovery needed an election");
    }

    fn report(&self, seeds: u64, name: &str) {
        let Self { elections, commits, checked_operations, clients, .. } = self;
        report(&format!("COUNT raft_{name}_seeds={seeds}"));
        report(&format!("COUNT raft_{name}_elections={elections}"));
        report(&format!("COUNT raft_{name}_commits={commits}"));
        report(&format!("COUNT raft_{name}_snapshots={}", clients.restored_snapshots));
        report(&format!("COUNT raft_{name}_transfers={}", clients.transfers));
        report(&format!("COUNT raft_{name}_reads={}", clients.reads));
        report(&format!("COUNT raft_{name}_forwarded_reads={}", clients.forwarded_reads));
        report(&format!("COUNT raft_{name}_forwarded_writes={}", clients.forwarded_writes));
        report(&format!("COUNT raft_{name}_checked_operations={checked_operations}"));
    }
}

#[test]
fn a_cluster_with_fixed_members_survives_random_faults() {
    let mut totals = Totals::default();
    let seeds = simnet::seeds(SEEDS, |seed| totals.run(seed, &Plan::fixed_members(seed)));
    if seeds >= SEEDS {
        totals.check_coverage();
        totals.report(seeds, "fixed");
    }
}

#[test]
fn a_cluster_with_changing_members_survives_random_faults() {
    let mut totals = Totals::default();
    let seeds = simnet::seeds(SEEDS, |seed| totals.run(seed, &Plan::changing_members(seed)));
    if seeds >= SEEDS {
        totals.check_coverage();
        assert!(totals.clients.changes > 1_000, "only {} changes", totals.clients.changes);
        totals.report(seeds, "changing");
        report(&format!("COUNT raft_changing_changes={}", totals.clients.changes));
    }
}

/// Starts these nodes, and runs without faults until they have committed some entries.
fn start(seed: u64, plan: &Plan, nodes: &[NodeId]) -> Run {
    let mut run = Run::new(seed, plan, ms(0)..=ms(20));
    run.oracle.borrow_mut().begin_recovery();
    for &id in nodes {
        run.world.start(id);
    }
    let entries = 1 + Rng::new(seed).below(40);
    let oracle = Rc::clone(&run.oracle);
    let elapsed = run.until(ms(5000), |_| oracle.borrow().last_committed() >= entries);
    assert!(elapsed.is_some(), "{nodes:?} did not commit {entries} entries");
    run
}

/// Returns the leader with the highest term.
fn leader(world: &World<Node>) -> Option<NodeId> {
    let leaders = world.nodes().filter(|(_, node)| node.core.is_leader());
    leaders.max_by_key(|(_, node)| node.core.term()).map(|(id, _)| id)
}

/// Drops all messages to a node, but not those from it.
fn cut_incoming(world: &mut World<Node>, target: NodeId) {
    let others: Vec<NodeId> = world.ids().filter(|id| *id != target).collect();
    for id in others {
        world.cut_one_way(id, target);
    }
}

/// Such a node can neither win an election nor follow the leader, until the others reach its term.
#[test]
fn a_node_with_a_later_term_and_an_empty_log_can_rejoin() {
    simnet::seeds(SEEDS / 10, |seed| {
        let later_term = 2 + Rng::new(seed).below(30);
        let plan = Plan { initial_term: Some((3, later_term)), ..Plan::without_faults(3) };
        let mut run = start(seed, &plan, &[1, 2]);
        run.world.start(3);
        run.recover();
        assert!(run.world.node(3).unwrap().core.term() >= later_term);
        assert!(run.elections() <= 4, "{} elections", run.elections());
    });
}

/// The follower keeps timing out, and all of its requests for votes arrive.
#[test]
fn a_follower_that_receives_nothing_does_not_depose_the_leader() {
    simnet::seeds(SEEDS / 10, |seed| {
        let mut run = start(seed, &Plan::without_faults(3), &[1, 2, 3]);
        let leader = leader(&run.world).unwrap();
        let term = run.world.node(leader).unwrap().core.term();
        let elections = run.elections();

        let follower = if leader == 1 { 2 } else { 1 };
        cut_incoming(&mut run.world, follower);
        run.run_for(20 * ELECTION);
        assert_eq!(run.elections(), elections);

        run.recover();
        let core = &run.world.node(leader).unwrap().core;
        assert!(core.is_leader());
        assert_eq!(core.term(), term);
    });
}

/// Its heartbeats still arrive, so the followers would never start an election by themselves.
#[test]
fn a_leader_that_receives_nothing_steps_down() {
    simnet::seeds(SEEDS / 10, |seed| {
        let mut run = start(seed, &Plan::without_faults(3), &[1, 2, 3]);
        let old_leader = leader(&run.world).unwrap();
        cut_incoming(&mut run.world, old_leader);
        run.oracle.borrow_mut().begin_recovery();

        let oracle = Rc::clone(&run.oracle);
        let elapsed = run.until(RECOVERY_TIME, |world| {
            oracle.borrow().has_recovered() && leader(world).is_some_and(|id| id != old_leader)
        });
        assert!(elapsed.is_some(), "node {old_leader} was not replaced");
        run.recover();
    });
}
