//! A run from a seed: a storm, then calm.

use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use raft_cluster::{Config, NodeId, Stored, Term};
use simnet::{Chaos, Fault, Rng, World};

use crate::client::{Client, Wishes};
use crate::disk::Disk;
use crate::ledger::Shared;
use crate::process::{Habits, Node};
use crate::register::judge;
use crate::watch::Watch;

pub(crate) const ELECTION: Duration = Duration::from_millis(100);
const HEARTBEAT: Duration = Duration::from_millis(30);
/// How long the faults last.
const STORM: Duration = Duration::from_millis(2500);
/// How far a clock may be off in a storm, in millionths.
const DRIFT: u32 = 100_000;

/// In a calm world a leader commits a new write within so many election time-outs.
///
/// A leader that nobody hears notices after one, and a hand-over to the dead is given up after one.
/// Each attempt of the others takes two at most; that several fail one after the other, because two
/// nodes always try within the same few milliseconds, is a matter of chance.
pub(crate) const TIMEOUTS: u32 = 16;

/// What differs from seed to seed.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) founders: NodeId,
    pub(crate) nodes: NodeId,
    /// Whether members come and go.
    pub(crate) changes: bool,
    pub(crate) small: bool,
    pub(crate) announce_commits: bool,
    pub(crate) habits: Habits,
    pub(crate) max_down: usize,
    /// This node's disk holds a term, and nothing else.
    pub(crate) stranger: Option<(NodeId, Term)>,
}

pub(crate) struct Run {
    pub(crate) world: World<Node>,
    pub(crate) ledger: Shared,
    pub(crate) watch: Watch,
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

impl Plan {
    /// A cluster that stays as it is, of three or five.
    pub(crate) fn fixed(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x5eed);
        let count = if rng.chance(500) { 3 } else { 5 };
        Self::of(rng, count, count, false)
    }

    /// Three nodes found it; five come and go.
    pub(crate) fn changing(seed: u64) -> Self {
        Self::of(Rng::new(seed ^ 0x5eed), 3, 5, true)
    }

    /// Nothing is small, slow or off.
    pub(crate) fn calm(count: NodeId) -> Self {
        let habits = Habits { saves: 4, snapshot_every: 10, apply: 8 };
        let (changes, small) = (false, false);
        Self {
            founders: count,
            nodes: count,
            changes,
            small,
            announce_commits: false,
            habits,
            max_down: 0,
            stranger: None,
        }
    }

    fn of(mut rng: Rng, founders: NodeId, nodes: NodeId, changes: bool) -> Self {
        let habits = Habits {
            saves: 1 + rng.below(4) as usize,
            snapshot_every: 10 + rng.below(11) as usize,
            apply: 1 + rng.below(8) as usize,
        };
        let max_down = if rng.chance(250) { usize::MAX } else { founders as usize / 2 };
        let small = rng.chance(250);
        let announce_commits = rng.chance(500);
        Self { founders, nodes, changes, small, announce_commits, habits, max_down, stranger: None }
    }

    fn stored(&self, id: NodeId, disk: &Disk) -> Stored {
        let mut stored = disk.stored.clone();
        if let Some((stranger, term)) = self.stranger
            && id == stranger
        {
            stored.hard_state.term = stored.hard_state.term.max(term);
        }
        stored
    }

    fn config(&self, id: NodeId, seed: u64) -> Config {
        let mut config = if id <= self.founders {
            Config::new(id, 1..=self.founders)
        } else {
            Config::joining(id)
        }
        .expect("the list is good");
        (config.election, config.heartbeat) = (ELECTION, HEARTBEAT);
        (config.chunk, config.seed) = (16, seed);
        config.announce_commits = self.announce_commits;
        // A command takes 73 bytes.
        config.snapshot_after = 73 * self.habits.snapshot_every;
        if self.small {
            (config.batch, config.uncommitted) = (150, 200);
        }
        config
    }

    fn storm(&self) -> Chaos {
        use Fault::{ChangeLinks, Crash, CutOneWay, Drift, Heal, Partition, Pause, SlowDisk};
        let nodes = [Crash, Crash, Crash, Pause, SlowDisk, SlowDisk, SlowDisk, Drift];
        let links = [Partition, Partition, CutOneWay, Heal, Heal, ChangeLinks, ChangeLinks];
        Chaos {
            interval: ms(10)..=ms(150),
            faults: [&nodes[..], &links].concat(),
            max_down: self.max_down,
            max_write_delay: ms(30),
            max_drift: DRIFT,
            ..Chaos::default()
        }
    }
}

impl Run {
    /// Nodes that are not started yet.
    pub(crate) fn new(seed: u64, plan: &Plan, gap: RangeInclusive<Duration>) -> Self {
        let ledger = Shared::default();
        let (theirs, plan) = (Rc::clone(&ledger), plan.clone());
        let (nodes, mut rng, mut life) = (plan.nodes, Rng::new(seed), 0);
        let members = plan.changes.then_some(plan.nodes);
        let wishes = Wishes { gap, members };
        let boot = move |id, disk: &Disk| {
            life += 1;
            let config = plan.config(id, rng.next());
            let client = Client::new(rng.fork(), wishes.clone());
            let rest = (plan.habits.clone(), client, Rc::clone(&theirs));
            Node::new(config, life, plan.stored(id, disk), rest)
        };
        let world = World::new(seed, 1..=nodes, boot);
        Self { world, watch: Watch::new(Rc::clone(&ledger)), ledger }
    }

    /// All faults, then none.
    pub(crate) fn storm(&mut self, plan: &Plan) {
        (1..=plan.nodes).for_each(|id| self.world.set_disk(id, ms(1)..=ms(10)));
        self.world.start_all();
        if is_looked_at() {
            self.world.record();
        }
        let ledger = Rc::clone(&self.ledger);
        self.until(TIMEOUTS * ELECTION, |_| ledger.borrow().last() > 0);
        let (watch, end) = (&mut self.watch, self.world.now() + STORM);
        plan.storm().run(&mut self.world, end, |world| watch.look(world));
    }

    /// Runs until something holds; says how long that took.
    pub(crate) fn until(
        &mut self,
        most: Duration,
        mut holds: impl FnMut(&World<Node>) -> bool,
    ) -> Option<Duration> {
        let watch = &mut self.watch;
        self.world.run_until_condition(most, |world| {
            watch.look(world);
            holds(world)
        })
    }

    /// Says how long it took in the calm until a new write was committed. All must come to have it,
    /// and the leader must last.
    pub(crate) fn settle(&mut self) -> Duration {
        self.world.end_faults();
        self.ledger.borrow_mut().calm();
        let ledger = Rc::clone(&self.ledger);
        let time = self.until(TIMEOUTS * ELECTION, |_| ledger.borrow().fresh().is_some());
        self.check(time.is_some(), "no write is committed");
        self.ledger.borrow_mut().close();
        let all = self.until(TIMEOUTS * ELECTION, |world| is_settled(world, &ledger));
        self.check(all.is_some(), "not all members apply everything");
        // A word to lead that was sent in the storm is obeyed, however late it comes.
        self.until(2 * ELECTION, |_| false);
        let elections = self.watch.leaders.len();
        self.until(5 * ELECTION, |_| false);
        self.check(self.watch.leaders.len() == elections, "the leader does not last");
        time.unwrap_or_default()
    }

    fn check(&self, holds: bool, complaint: &str) {
        if holds {
            return;
        }
        let nodes: Vec<_> = self.world.nodes().map(|(id, node)| describe(id, node)).collect();
        panic!("{complaint}, {TIMEOUTS} time-outs after the storm:\n{}", nodes.join("\n"));
    }

    /// What clients saw is judged; says how many operations.
    pub(crate) fn judge(&mut self) -> usize {
        judge(self.ledger.borrow_mut().operations())
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() && is_looked_at() {
            crate::say(self.world.trace());
        }
    }
}

fn describe(id: NodeId, Node { core, machine, client, .. }: &Node) -> String {
    let (role, term, last, log) = (core.role(), core.term(), core.log().last(), core.log());
    let (base, members) = (log.base(), log.membership());
    let (commit, applied) = (core.commit(), machine.upto);
    format!(
        "{id}: {role:?} {term}, log {base}..{last}, {commit} committed, {applied} applied, {members:?}; {client:?}"
    )
}

/// Every member has applied all there is, and nobody waits for a read.
fn is_settled(world: &World<Node>, ledger: &Shared) -> bool {
    let last = ledger.borrow().last();
    let leader = world.nodes().map(|(_, node)| node).find(|node| {
        node.core.is_leader() && node.core.log().last().index == last && node.machine.upto == last
    });
    let Some(leader) = leader else { return false };
    let members = leader.core.log().membership();
    let is_done = |(id, node): (NodeId, &Node)| {
        !node.client.is_reading() && (!members.contains(id) || node.machine.upto == last)
    };
    !members.is_joint() && world.nodes().all(is_done)
}

/// One seed is run alone to be looked at.
pub(crate) fn is_looked_at() -> bool {
    std::env::var_os(simnet::SEED).is_some()
}
