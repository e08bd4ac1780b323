//! The simulator: the nodes, a virtual clock, and a queue of future events.
//!
//! A single thread takes the events from the queue in order, and the clock jumps from each to the
//! next. All randomness comes from the seed, so a run can be repeated exactly.

mod events;
mod faults;

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::Duration;

use crate::clock::{Clock, Micros, micros};
use crate::disk::Disk;
use crate::network::Network;
use crate::process::{Input, NodeId, Process};
use crate::rng::Rng;

use events::Event;

/// A simulated cluster: its nodes, their disks and clocks, and the network between them.
///
/// The same seed and the same calls give the same run. Methods that take a [`NodeId`] panic if there
/// is no such node.
pub struct World<P: Process> {
    now: Micros,
    /// Future events, ordered by their time and then by the order in which they were scheduled.
    queue: BTreeMap<(Micros, u64), Event<P>>,
    events_scheduled: u64,
    nodes: BTreeMap<NodeId, Node<P>>,
    boot: Box<Boot<P>>,
    network: Network,
    // The generators are separate, so that an extra message does not change the disks or the faults.
    network_rng: Rng,
    disk_rng: Rng,
    pub(crate) chaos_rng: Rng,
    trace: Option<String>,
    counts: Counts,
}

/// Creates a node's process from the contents of its disk.
type Boot<P> = dyn FnMut(NodeId, &<P as Process>::Disk) -> P;

struct Node<P: Process> {
    state: State<P>,
    /// Increases with every start and crash. Timers and writes of earlier incarnations are ignored.
    incarnation: u64,
    clock: Clock,
    disk: Disk<P>,
    /// The time of the earliest scheduled event that checks the node's deadline.
    next_timer: Option<Micros>,
    /// When the timer last fired.
    fired_at: Micros,
    /// How many times it fired at that same instant.
    fired_count: u32,
    last_write: u64,
}

enum State<P: Process> {
    Down,
    Running(P),
    /// Stopped as if by `SIGSTOP`. Its inputs are queued until it is resumed.
    Paused(P, Vec<Input<P::Message>>),
}

/// How often each kind of event has occurred.
///
/// Assert on these, because a run in which no fault happened proves nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counts {
    pub sent: u64,
    /// Messages that a node has handled. A duplicated message counts twice.
    pub delivered: u64,
    /// Messages that a lossy link has dropped.
    pub lost: u64,
    /// Messages that were dropped because their link was cut.
    pub dropped_by_cut: u64,
    /// Messages that were dropped because their receiver was down.
    pub dropped_while_down: u64,
    /// Messages that were dropped because the queue of a paused receiver was full.
    pub overflowed: u64,
    pub duplicated: u64,
    /// Timers that have fired.
    pub timers: u64,
    pub writes: u64,
    /// Writes that were lost in a crash.
    pub lost_writes: u64,
    pub starts: u64,
    pub crashes: u64,
    pub pauses: u64,
    /// Links that were cut. Each direction counts separately.
    pub cuts: u64,
}

impl Counts {
    /// Returns whether no message was dropped or duplicated, and no node crashed or was paused.
    pub fn is_fault_free(&self) -> bool {
        let dropped = self.lost + self.dropped_by_cut + self.dropped_while_down + self.overflowed;
        dropped + self.duplicated + self.crashes + self.pauses == 0
    }
}

impl<P: Process> World<P> {
    /// Creates a world in which all `nodes` are down.
    ///
    /// Each time that a node starts, `boot` creates its process from the contents of its disk.
    pub fn new(
        seed: u64,
        nodes: impl IntoIterator<Item = NodeId>,
        boot: impl FnMut(NodeId, &P::Disk) -> P + 'static,
    ) -> Self {
        let mut rng = Rng::new(seed);
        Self {
            now: 0,
            queue: BTreeMap::new(),
            events_scheduled: 0,
            nodes: nodes.into_iter().map(|id| (id, Node::new())).collect(),
            boot: Box::new(boot),
            network: Network::default(),
            network_rng: rng.fork(),
            disk_rng: rng.fork(),
            chaos_rng: rng.fork(),
            trace: None,
            counts: Counts::default(),
        }
    }

    /// Processes the next event. Returns `false` if there is none.
    pub fn step(&mut self) -> bool {
        let Some(((time, _), event)) = self.queue.pop_first() else { return false };
        self.now = time;
        self.process_event(event);
        true
    }

    /// Runs until time `end`, and calls `check` after each event so that it can assert invariants.
    pub fn run_until(&mut self, end: Duration, mut check: impl FnMut(&Self)) {
        let end = micros(end);
        while self.has_event_by(end) {
            self.step();
            check(self);
        }
        self.now = self.now.max(end);
    }

    /// Runs for the given duration.
    pub fn run_for(&mut self, duration: Duration) {
        self.run_until(self.now().saturating_add(duration), |_| ());
    }

    /// Runs until `condition` is true, and returns how long that took, or `None` after `timeout`.
    pub fn run_until_condition(
        &mut self,
        timeout: Duration,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> Option<Duration> {
        let start = self.now;
        let end = start.saturating_add(micros(timeout));
        while !condition(self) {
            if !self.has_event_by(end) {
                self.now = end;
                return None;
            }
            self.step();
        }
        Some(Duration::from_micros(self.now - start))
    }

    /// Returns the world's time.
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.now)
    }

    /// Returns the time on a node's own clock.
    pub fn clock(&self, id: NodeId) -> Duration {
        Duration::from_micros(self.get(id).clock.local_time(self.now))
    }

    /// Returns the IDs of all nodes in ascending order, including those that are down.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied()
    }

    /// Returns the process of a running or paused node, or `None` if the node is down.
    pub fn node(&self, id: NodeId) -> Option<&P> {
        match &self.get(id).state {
            State::Running(process) | State::Paused(process, _) => Some(process),
            State::Down => None,
        }
    }

    /// Returns the processes of all running and paused nodes.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &P)> {
        self.ids().filter_map(|id| Some((id, self.node(id)?)))
    }

    /// Returns whether a node is neither down nor paused.
    pub fn is_running(&self, id: NodeId) -> bool {
        matches!(self.get(id).state, State::Running(_))
    }

    /// Returns the durable contents of a node's disk.
    pub fn disk(&self, id: NodeId) -> &P::Disk {
        &self.get(id).disk.durable
    }

    /// Returns how often each kind of event has occurred.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Starts to record a [trace](Self::trace).
    pub fn record(&mut self) {
        self.trace.get_or_insert_default();
    }

    /// Returns the trace. It has one line per event, which begins with the time in microseconds.
    ///
    /// # Panics
    ///
    /// If [`record`](Self::record) has not been called.
    pub fn trace(&self) -> &str {
        self.trace.as_ref().expect("nothing was recorded; call `record` first")
    }

    fn has_event_by(&self, end: Micros) -> bool {
        self.queue.first_key_value().is_some_and(|((time, _), _)| *time <= end)
    }

    fn get(&self, id: NodeId) -> &Node<P> {
        self.nodes.get(&id).unwrap_or_else(|| panic!("there is no node {id} in this world"))
    }

    fn get_mut(&mut self, id: NodeId) -> &mut Node<P> {
        self.nodes.get_mut(&id).unwrap_or_else(|| panic!("there is no node {id} in this world"))
    }

    fn log(&mut self, line: fmt::Arguments<'_>) {
        if let Some(trace) = &mut self.trace {
            writeln!(trace, "{:>9}  {line}", self.now).expect("writing to a string cannot fail");
        }
    }
}

impl<P: Process> Node<P> {
    fn new() -> Self {
        Self {
            state: State::Down,
            incarnation: 0,
            clock: Clock::default(),
            disk: Disk::new(),
            next_timer: None,
            fired_at: 0,
            fired_count: 0,
            last_write: 0,
        }
    }
}

impl<P: Process> fmt::Debug for World<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World")
            .field("now", &self.now())
            .field("counts", &self.counts)
            .finish_non_exhaustive()
    }
}
