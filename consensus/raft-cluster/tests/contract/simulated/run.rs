//! One run of the simulation: a period of faults, followed by a recovery.

use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;
use std::{env, thread};

use raft_cluster::{Config, NodeId, Stored, Term};
use simnet::{Chaos, Fault, Rng, World};

use crate::simulated::client::{Client, Workload};
use crate::simulated::disk::Disk;
use crate::simulated::invariants::Invariants;
use crate::simulated::oracle::SharedOracle;
use crate::simulated::process::{Limits, Node};
use crate::simulated::register::assert_linearizable;

pub(crate) const ELECTION: Duration = ms(100);
const HEARTBEAT: Duration = ms(30);
const FAULT_DURATION: Duration = ms(2500);
/// The size of a command, as the log counts it.
const ENTRY_BYTES: usize = 73;
/// Gives a plan other random numbers than the run with the same seed.
const PLAN_SALT: u64 = 0x5eed;

/// Without faults, a new write must be committed within this time.
///
/// A leader without a majority steps down after one election timeout, and a transfer to a dead node
/// is abandoned after one. Each election then takes at most two. The rest allows for split votes.
pub(crate) const RECOVERY_TIME: Duration = ELECTION.saturating_mul(16);

/// The settings that vary from seed to seed.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) founders: NodeId,
    /// If there are more nodes than founders, the clients change the membership.
    pub(crate) nodes: NodeId,
    /// Whether messages and the uncommitted part of the log hold only two or three entries.
    pub(crate) has_small_buffers: bool,
    pub(crate) announce_commits: bool,
    pub(crate) limits: Limits,
    pub(crate) max_down: usize,
    /// A node that starts in this term, with an empty log.
    pub(crate) initial_term: Option<(NodeId, Term)>,
}

pub(crate) struct Run {
    pub(crate) world: World<Node>,
    pub(crate) oracle: SharedOracle,
    invariants: Invariants,
    is_recorded: bool,
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

impl Plan {
    /// Returns a plan for three or five nodes.
    pub(crate) fn fixed_members(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ PLAN_SALT);
        let count = if rng.chance(500) { 3 } else { 5 };
        Self::random(rng, count, count)
    }

    /// Returns a plan for five nodes, of which three are founders.
    pub(crate) fn changing_members(seed: u64) -> Self {
        Self::random(Rng::new(seed ^ PLAN_SALT), 3, 5)
    }

    pub(crate) fn without_faults(count: NodeId) -> Self {
        Self {
            founders: count,
            nodes: count,
            has_small_buffers: false,
            announce_commits: false,
            limits: Limits { pending_saves: 4, entries_per_snapshot: 10, apply_batch: 8 },
            max_down: 0,
            initial_term: None,
        }
    }

    fn random(mut rng: Rng, founders: NodeId, nodes: NodeId) -> Self {
        let limits = Limits {
            pending_saves: 1 + rng.below(4) as usize,
            entries_per_snapshot: 10 + rng.below(11) as usize,
            apply_batch: 1 + rng.below(8) as usize,
        };
        let max_down = if rng.chance(250) { usize::MAX } else { founders as usize / 2 };
        Self {
            founders,
            nodes,
            has_small_buffers: rng.chance(250),
            announce_commits: rng.chance(500),
            limits,
            max_down,
            initial_term: None,
        }
    }

    fn stored(&self, id: NodeId, disk: &Disk) -> Stored {
        let mut stored = disk.stored.clone();
        if let Some((node, term)) = self.initial_term
            && node == id
        {
            stored.hard_state.term = stored.hard_state.term.max(term);
        }
        stored
    }

    fn config(&self, id: NodeId, seed: u64) -> Config {
        let is_founder = id <= self.founders;
        let config =
            if is_founder { Config::new(id, 1..=self.founders) } else { Config::joining(id) };
        let mut config = config.unwrap();
        config.election = ELECTION;
        config.heartbeat = HEARTBEAT;
        config.chunk = 16;
        config.seed = seed;
        config.announce_commits = self.announce_commits;
        config.snapshot_after = ENTRY_BYTES * self.limits.entries_per_snapshot;
        if self.has_small_buffers {
            config.batch = 150; // Two entries fit.
            config.uncommitted = 200;
        }
        config
    }

    /// Returns the faults to inject. One that is listed several times is chosen more often.
    fn chaos(&self) -> Chaos {
        use Fault::{ChangeLinks, Crash, CutOneWay, Drift, Heal, Partition, Pause, SlowDisk};
        let node_faults = [Crash, Crash, Crash, Pause, SlowDisk, SlowDisk, SlowDisk, Drift];
        let link_faults = [Partition, Partition, CutOneWay, Heal, Heal, ChangeLinks, ChangeLinks];
        Chaos {
            interval: ms(10)..=ms(150),
            faults: [&node_faults[..], &link_faults].concat(),
            max_down: self.max_down,
            max_write_delay: ms(30),
            max_drift: 100_000,
            ..Chaos::default()
        }
    }
}

impl Run {
    /// Creates a cluster whose nodes are not started yet. `interval` is the time between requests.
    pub(crate) fn new(seed: u64, plan: &Plan, interval: RangeInclusive<Duration>) -> Self {
        let oracle = SharedOracle::default();
        let changes_up_to = (plan.nodes > plan.founders).then_some(plan.nodes);
        let workload = Workload { interval, changes_up_to };
        let boot = {
            let plan = plan.clone();
            let oracle = Rc::clone(&oracle);
            let mut rng = Rng::new(seed);
            let mut incarnation = 0;
            move |id, disk: &Disk| {
                incarnation += 1;
                let config = plan.config(id, rng.next());
                let client = Client::new(rng.fork(), workload.clone());
                let stored = plan.stored(id, disk);
                Node::new(config, stored, incarnation, plan.limits, client, Rc::clone(&oracle))
            }
        };
        let world = World::new(seed, 1..=plan.nodes, boot);
        Self { world, invariants: Invariants::new(Rc::clone(&oracle)), oracle, is_recorded: false }
    }

    /// Starts all nodes, waits for the first commit, and then injects random faults.
    pub(crate) fn inject_faults(&mut self, plan: &Plan) {
        for id in 1..=plan.nodes {
            self.world.set_disk(id, ms(1)..=ms(10));
        }
        self.world.start_all();
        // A seed is run alone in order to debug it, so a failure should print its trace.
        self.is_recorded = env::var_os(simnet::SEED).is_some();
        if self.is_recorded {
            self.world.record();
        }
        let oracle = Rc::clone(&self.oracle);
        self.until(RECOVERY_TIME, |_| oracle.borrow().last_committed() > 0);

        let end = self.world.now() + FAULT_DURATION;
        plan.chaos().run(&mut self.world, end, |world| self.invariants.check(world));
    }

    /// Ends the faults, and returns how long it took to commit a new write. All members must then
    /// catch up, and the leader must be stable.
    pub(crate) fn recover(&mut self) -> Duration {
        self.world.end_faults();
        self.oracle.borrow_mut().begin_recovery();
        let oracle = Rc::clone(&self.oracle);
        let elapsed = self.until(RECOVERY_TIME, |_| oracle.borrow().has_recovered());
        let Some(elapsed) = elapsed else { panic!("no write was committed:\n{}", self.describe()) };

        self.oracle.borrow_mut().stop_clients();
        let caught_up = self.until(RECOVERY_TIME, |world| has_converged(world, &oracle));
        assert!(caught_up.is_some(), "the members did not catch up:\n{}", self.describe());

        // A delayed `TimeoutNow` can still cause one more election.
        self.run_for(2 * ELECTION);
        let elections = self.elections();
        self.run_for(5 * ELECTION);
        assert_eq!(self.elections(), elections, "the leader is unstable:\n{}", self.describe());
        elapsed
    }

    /// Runs until `condition` is true, and returns how long that took, or `None` after `timeout`.
    pub(crate) fn until(
        &mut self,
        timeout: Duration,
        mut condition: impl FnMut(&World<Node>) -> bool,
    ) -> Option<Duration> {
        self.world.run_until_condition(timeout, |world| {
            self.invariants.check(world);
            condition(world)
        })
    }

    pub(crate) fn run_for(&mut self, duration: Duration) {
        self.until(duration, |_| false);
    }

    /// Returns the number of terms that have had a leader.
    pub(crate) fn elections(&self) -> usize {
        self.invariants.leaders.len()
    }

    /// Checks the clients' history, and returns the number of operations in it.
    pub(crate) fn check_linearizability(&self) -> usize {
        let operations = self.oracle.borrow().operations();
        let count = operations.len();
        assert_linearizable(operations);
        count
    }

    fn describe(&self) -> String {
        let mut text = String::new();
        for (id, Node { core, machine, client, .. }) in self.world.nodes() {
            let log = core.log();
            text += &format!("{id}: {:?} in term {}, ", core.role(), core.term());
            text += &format!("log {}..{}, commit {}, ", log.base(), log.last(), core.commit());
            text += &format!("applied {}, {:?}, {client:?}\n", machine.applied, log.membership());
        }
        text
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if thread::panicking() && self.is_recorded {
            crate::simulated::report(self.world.trace());
        }
    }
}

/// Returns whether every member has applied the whole log, and no read is pending.
fn has_converged(world: &World<Node>, oracle: &SharedOracle) -> bool {
    let last = oracle.borrow().last_committed();
    let leader = world.nodes().map(|(_, node)| node).find(|node| {
        node.core.is_leader()
            && node.core.log().last().index == last
            && node.machine.applied == last
    });
    let Some(leader) = leader else { return false };
    let members = leader.core.log().membership();
    let is_done = |(id, node): (NodeId, &Node)| {
        node.client.pending_reads() == 0 && (!members.contains(id) || node.machine.applied == last)
    };
    world.nodes().all(is_done)
}
