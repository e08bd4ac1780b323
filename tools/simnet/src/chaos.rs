//! Injects random faults at random times, all determined by the world's seed.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::network::Link;
use crate::process::{NodeId, Process};
use crate::rng::Rng;
use crate::seeds::select_fault;
use crate::world::World;

/// A probability of one half, in parts per thousand.
const EVEN_ODDS: u32 = 500;

/// A kind of fault that [`Chaos`] can inject. Most of them can also end an earlier fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Crashes a node, or restarts it if it is down.
    Crash,
    /// Pauses a node, or resumes it if it is paused.
    Pause,
    /// Splits the nodes into two groups that cannot reach each other.
    Partition,
    /// Cuts one link in one direction.
    CutOneWay,
    /// Restores all links that are cut.
    Heal,
    /// Changes all links to one of [`Chaos::links`].
    ChangeLinks,
    /// Makes a node's disk slow, up to [`Chaos::max_write_delay`], or fast again.
    SlowDisk,
    /// Makes a node's clock run fast or slow, by up to [`Chaos::max_drift`].
    Drift,
}

/// Describes which faults to inject, and how often.
#[derive(Debug, Clone)]
pub struct Chaos {
    /// The time between two faults.
    pub interval: RangeInclusive<Duration>,
    /// The faults to choose from. List a fault twice to make it twice as likely.
    pub faults: Vec<Fault>,
    /// Nodes that only suffer network faults, such as the clients in a test.
    pub exempt: Vec<NodeId>,
    /// The links that [`Fault::ChangeLinks`] chooses from.
    pub links: Vec<Link>,
    /// The longest time that one write to a slow disk takes.
    pub max_write_delay: Duration,
    /// The largest drift of a clock, in parts per million.
    pub max_drift: u32,
}

/// The random parameters of all kinds of faults.
///
/// Every fault draws all of them, so changing one fault does not affect the later ones.
struct Parameters<'a> {
    node: NodeId,
    /// The other end of a link that is cut.
    other: NodeId,
    /// One side of a partition.
    group: Vec<NodeId>,
    max_write_delay: Duration,
    drift: i32,
    /// `None` if [`Chaos::links`] is empty.
    link: Option<&'a Link>,
}

impl Default for Chaos {
    /// Injects every kind of fault, one every 20 to 200 ms.
    fn default() -> Self {
        let ms = Duration::from_millis;
        Self {
            interval: ms(20)..=ms(200),
            faults: vec![
                Fault::Crash,
                Fault::Pause,
                Fault::Partition,
                Fault::CutOneWay,
                Fault::Heal,
                Fault::ChangeLinks,
                Fault::SlowDisk,
                Fault::Drift,
            ],
            exempt: Vec::new(),
            links: vec![
                Link::default(),
                Link::with_delay(ms(1)..=ms(50)),
                Link::with_delay(ms(1)..=ms(10)).loss(100),
                Link::with_delay(ms(1)..=ms(20)).loss(300).duplication(300),
            ],
            max_write_delay: ms(100),
            max_drift: 100_000,
        }
    }
}

impl Chaos {
    /// Runs the world until time `end` while injecting faults, and calls `check` after each event.
    ///
    /// The faults remain in place afterwards. Call [`World::end_faults`] to remove them.
    pub fn run<P: Process>(
        &self,
        world: &mut World<P>,
        end: Duration,
        mut check: impl FnMut(&World<P>),
    ) {
        loop {
            let next_fault = world.now() + world.chaos_rng.duration(&self.interval);
            world.run_until(next_fault.min(end), &mut check);
            if next_fault >= end {
                return;
            }
            let fault = world.chaos_rng.pick(&self.faults);
            if let Some(&fault) = fault {
                self.inject(world, fault);
                check(world);
            }
        }
    }

    /// Returns `None` if there are no nodes. The order of the draws determines what a seed does.
    fn draw_parameters(&self, ids: &[NodeId], rng: &mut Rng) -> Option<Parameters<'_>> {
        let node = *rng.pick(ids)?;
        let other = *rng.pick(ids)?;
        let mut group = Vec::new();
        for &id in ids {
            let is_in_group = rng.chance(EVEN_ODDS);
            if is_in_group {
                group.push(id);
            }
        }

        let slow_write = rng.duration(&(Duration::ZERO..=self.max_write_delay));
        let is_disk_slow = rng.chance(EVEN_ODDS);
        let max_write_delay = if is_disk_slow { slow_write } else { Duration::ZERO };

        // The drift is uniform in `-max_drift..=max_drift`.
        let drift_offset = rng.below(2 * u64::from(self.max_drift) + 1);
        let drift = (drift_offset.cast_signed() - i64::from(self.max_drift)) as i32;

        let link = rng.pick(&self.links);
        Some(Parameters { node, other, group, max_write_delay, drift, link })
    }

    fn inject<P: Process>(&self, world: &mut World<P>, fault: Fault) {
        let ids: Vec<NodeId> = world.ids().collect();
        let Some(parameters) = self.draw_parameters(&ids, &mut world.chaos_rng) else { return };
        let Parameters { node, other, group, max_write_delay, drift, link } = parameters;

        let is_selected = select_fault(|| {
            let target = match fault {
                Fault::Crash if world.node(node).is_none() => format!("ends on node {node}"),
                Fault::Pause if !world.is_running(node) => format!("ends on node {node}"),
                Fault::Crash | Fault::Pause => format!("of node {node}"),
                Fault::Partition => format!("of {group:?} from the rest"),
                Fault::CutOneWay => format!("from node {node} to node {other}"),
                Fault::Heal => "of all cuts".to_owned(),
                Fault::ChangeLinks => link.map(|link| format!("to {link:?}")).unwrap_or_default(),
                Fault::SlowDisk => format!("on node {node}, up to {max_write_delay:?} per write"),
                Fault::Drift => format!("on node {node}, by {drift} ppm"),
            };
            format!("    at {:?}: {fault:?} {target}\n", world.now())
        });
        if !is_selected {
            return;
        }

        match fault {
            Fault::Crash | Fault::Pause | Fault::SlowDisk | Fault::Drift
                if self.exempt.contains(&node) => {}
            Fault::Crash if world.node(node).is_none() => world.start(node),
            Fault::Crash => world.crash(node),
            Fault::Pause if world.is_running(node) => world.pause(node),
            Fault::Pause => world.resume(node),
            Fault::Partition => world.partition(&group),
            Fault::CutOneWay if node == other => {}
            Fault::CutOneWay => world.cut_one_way(node, other),
            Fault::Heal => world.heal(),
            Fault::ChangeLinks => {
                if let Some(link) = link {
                    world.set_links(link.clone());
                }
            }
            Fault::SlowDisk => world.set_disk(node, Duration::ZERO..=max_write_delay),
            Fault::Drift => world.set_drift(node, drift),
        }
    }
}
