//! The rules in a simulated world, under every fault that a seed can bring: what must never happen is looked
//! for after each event, what must happen is waited for when the storm is over.

mod client;
mod disk;
mod forward;
mod ledger;
mod machine;
mod process;
mod register;
mod run;
mod watch;

use std::io::Write as _;
use std::rc::Rc;
use std::time::Duration;

use raft_cluster::NodeId;
use simnet::{Rng, World};

use ledger::Counts;
use process::Node;
use run::{ELECTION, Plan, Run, TIMEOUTS, ms};

/// Past the harness, which would swallow it.
fn say(line: &str) {
    writeln!(std::io::stderr(), "{line}").expect("stderr is open");
}

const SEEDS: u64 = 1000;

/// What happened in all runs.
#[derive(Default)]
struct Totals {
    elections: usize,
    commits: u64,
    judged: usize,
    crashes: u64,
    /// Writes to the disk that a crash took.
    unsaved: u64,
    clients: Counts,
    /// The longest time until a new write was committed in the calm.
    longest: Duration,
}

impl Totals {
    fn run(&mut self, seed: u64, plan: &Plan) {
        let mut run = Run::new(seed, plan, ms(0)..=ms(6));
        run.storm(plan);
        let counts = run.world.counts().clone();
        let is_quiet = counts.is_fault_free() || run.ledger.borrow().last() == 0;
        assert!(!is_quiet, "seed {seed} proves nothing");
        self.longest = self.longest.max(run.settle());
        self.judged += run.judge();
        self.elections += run.watch.leaders.len();
        self.crashes += counts.crashes;
        self.unsaved += counts.lost_writes;
        let ledger = run.ledger.borrow();
        self.commits += ledger.last();
        self.clients.add(&ledger.counts);
    }

    fn check(&self) {
        let clients = &self.clients;
        let rare = [clients.superseded, clients.unknown, clients.lost_reads, clients.full];
        assert!(rare.iter().all(|count| *count > 20), "what is rare did not occur: {rare:?}");
        assert!(self.elections > 1_500 && self.crashes > 500 && self.unsaved > 50);
        assert!(clients.installs > 500 && clients.transfers > 200);
        let forwarded =
            [clients.forwarded_writes, clients.failed_forwards, clients.forwarded_reads];
        assert!(forwarded.iter().all(|count| *count > 200), "too few forwarded: {forwarded:?}");
        assert!(self.longest > ELECTION, "every leader lived on");
    }

    fn say(&self, seeds: u64, names: &str) {
        let Self { elections, commits, judged, clients, .. } = self;
        say(&format!("COUNT raft_{names}_seeds={seeds}"));
        say(&format!("COUNT raft_{names}_elections={elections}"));
        say(&format!("COUNT raft_{names}_commits={commits}"));
        say(&format!("COUNT raft_{names}_snapshots={}", clients.installs));
        say(&format!("COUNT raft_{names}_transfers={}", clients.transfers));
        say(&format!("COUNT raft_{names}_reads={}", clients.reads));
        say(&format!("COUNT raft_{names}_forwarded_reads={}", clients.forwarded_reads));
        say(&format!("COUNT raft_{names}_forwarded_writes={}", clients.forwarded_writes));
        say(&format!("COUNT raft_{names}_judged={judged}"));
    }
}

#[test]
fn a_cluster_that_stays_as_it_is_survives_every_storm() {
    let mut totals = Totals::default();
    let seeds = simnet::seeds(SEEDS, |seed| totals.run(seed, &Plan::fixed(seed)));
    if seeds >= SEEDS {
        totals.check();
        totals.say(seeds, "fixed");
    }
}

#[test]
fn a_cluster_whose_members_come_and_go_survives_every_storm() {
    let mut totals = Totals::default();
    let seeds = simnet::seeds(SEEDS, |seed| totals.run(seed, &Plan::changing(seed)));
    if seeds >= SEEDS {
        totals.check();
        assert!(totals.clients.changes > 1_000, "only {} changes", totals.clients.changes);
        totals.say(seeds, "changing");
        say(&format!("COUNT raft_changing_changes={}", totals.clients.changes));
    }
}

/// Nodes of which these are started, until they have committed a few entries.
fn started(seed: u64, plan: &Plan, nodes: &[NodeId]) -> Run {
    let mut run = Run::new(seed, plan, ms(0)..=ms(20));
    run.ledger.borrow_mut().calm();
    for id in nodes {
        run.world.start(*id);
    }
    let entries = 1 + Rng::new(seed).below(40);
    let ledger = Rc::clone(&run.ledger);
    let time = run.until(Duration::from_secs(5), |_| ledger.borrow().last() >= entries);
    time.unwrap_or_else(|| panic!("seed {seed}: {nodes:?} do not commit {entries} entries"));
    run
}

fn leader(world: &World<Node>) -> NodeId {
    let leaders = world.nodes().filter(|(_, node)| node.core.is_leader());
    leaders.max_by_key(|(_, node)| node.core.term()).map_or(0, |(id, _)| id)
}

/// What it says arrives, and what it is told does not.
fn make_deaf(world: &mut World<Node>, deaf: NodeId) {
    for id in world.ids().filter(|id| *id != deaf).collect::<Vec<_>>() {
        world.cut_one_way(id, deaf);
    }
}

/// It was alone for long, came to a later term than all others, and has none of their entries. So it can
/// neither lead nor follow until the others have come to its term.
#[test]
fn who_returns_with_a_later_term_and_a_short_log_stops_nobody() {
    simnet::seeds(SEEDS / 10, |seed| {
        let later = 2 + Rng::new(seed).below(30);
        let plan = Plan { stranger: Some((3, later)), ..Plan::calm(3) };
        let mut run = started(seed, &plan, &[1, 2]);
        run.world.start(3);
        run.settle();
        let (terms, node) = (run.watch.leaders.len(), run.world.node(3).expect("it is up"));
        assert!(node.core.term() >= later && terms <= 4, "seed {seed}: {terms} elections");
    });
}

/// It tries to lead again and again, and all that it says arrives.
#[test]
fn who_hears_nobody_deposes_nobody() {
    simnet::seeds(SEEDS / 10, |seed| {
        let mut run = started(seed, &Plan::calm(3), &[1, 2, 3]);
        let leader = leader(&run.world);
        let term = run.world.node(leader).expect("it is up").core.term();
        let deaf = if leader == 1 { 2 } else { 1 };
        make_deaf(&mut run.world, deaf);
        let elections = run.watch.leaders.len();
        run.until(20 * ELECTION, |_| false);
        assert_eq!(run.watch.leaders.len(), elections, "seed {seed}: {deaf} deposed {leader}");
        run.settle();
        let node = run.world.node(leader).expect("it is up");
        assert!(node.core.is_leader() && node.core.term() == term, "seed {seed}: nor later");
    });
}

/// The others hear it, and would be loyal for ever; but it notices that nobody answers.
#[test]
fn a_leader_that_hears_nobody_makes_room_for_another() {
    simnet::seeds(SEEDS / 10, |seed| {
        let mut run = started(seed, &Plan::calm(3), &[1, 2, 3]);
        let deaf = leader(&run.world);
        make_deaf(&mut run.world, deaf);
        run.ledger.borrow_mut().calm();
        let ledger = Rc::clone(&run.ledger);
        let time = run.until(TIMEOUTS * ELECTION, |world| {
            ledger.borrow().fresh().is_some() && ![0, deaf].contains(&leader(world))
        });
        assert!(time.is_some(), "seed {seed}: nobody follows {deaf}");
        run.settle();
    });
}
