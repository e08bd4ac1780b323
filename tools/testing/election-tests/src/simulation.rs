//! Runs an election on a simulated network with injected faults.
//!
//! A `simnet::World` holds the nodes, their disks, the network and a virtual clock. All its
//! randomness comes from one seed.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use simnet::{Input, NodeId, Outbox, Process, World};

use crate::Election;

/// The nodes of most scenarios. A ring connects them in this order.
pub const NODE_IDS: [NodeId; 5] = [2, 5, 1, 4, 3];
/// This is the longest delay of a simulated link without faults.
pub const MAX_DELAY: Duration = ms(2);

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Drives an [`Election`] in the simulator.
#[derive(Debug)]
pub struct Machine<E: Election> {
    pub state: E,
    /// Every message that this node has sent since it started.
    pub sent: Vec<E::Message>,
    /// This number is different for every start of every node.
    pub(crate) incarnation: u64,
    /// The epoch of each unfinished disk write, by the number of the write.
    pending_writes: BTreeMap<u64, u64>,
}

/// Gives a message the `Display` that the simulator needs for its traces.
#[derive(Clone, Debug)]
pub struct Traced<M>(pub M);

impl<M: fmt::Debug> fmt::Display for Traced<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl<E: Election> Process for Machine<E> {
    type Message = Traced<E::Message>;
    type Write = u64;
    type Disk = u64;

    fn persist(disk: &mut u64, epoch: u64) {
        assert!(epoch > *disk, "epoch {epoch} was saved after epoch {disk}");
        *disk = epoch;
    }

    fn handle(&mut self, now: Duration, input: Input<Self::Message>, out: &mut Outbox<Self>) {
        match input {
            Input::Start | Input::Timer => self.state.tick(now),
            Input::Message { message: Traced(message), .. } => {
                self.state.receive(now, message);
            }
            Input::Saved(write) => {
                if let Some(epoch) = self.pending_writes.remove(&write) {
                    self.state.epoch_saved(now, epoch);
                }
            }
        }
        self.send_and_save(out);
    }

    fn deadline(&self) -> Option<Duration> {
        Some(self.state.deadline())
    }
}

impl<E: Election> Machine<E> {
    pub(crate) fn send_and_save(&mut self, out: &mut Outbox<Self>) {
        for (to, message) in self.state.take_messages() {
            self.sent.push(message);
            out.send(to, Traced(message));
        }
        if let Some(epoch) = self.state.take_epoch_to_save() {
            let write = out.save(epoch);
            self.pending_writes.insert(write, epoch);
        }
    }
}

/// Creates a world whose nodes have not been started yet.
pub fn new_world<E: Election>(seed: u64, ids: &[NodeId], max_delay: Duration) -> World<Machine<E>> {
    let cluster = ids.to_vec();
    let mut incarnation = 0;
    World::new(seed, ids.iter().copied(), move |id, &saved_epoch: &u64| {
        incarnation += 1;
        let state = E::new(id, &cluster, max_delay, saved_epoch);
        Machine { state, sent: Vec::new(), incarnation, pending_writes: BTreeMap::new() }
    })
}

/// Creates a world in which five nodes have elected node 5.
pub fn world_with_leader<E: Election>() -> World<Machine<E>> {
    let mut world = new_world(1, &NODE_IDS, MAX_DELAY);
    world.start_all();
    run_until_agreed(&mut world);
    world
}

/// Returns the token of a node that considers itself the leader.
pub(crate) fn own_token<E: Election>(world: &World<Machine<E>>, id: NodeId) -> Option<E::Token> {
    world.node(id)?.state.leader().filter(|&token| E::id_of(token) == id)
}

/// Returns whether all running nodes follow the highest of them under the same token.
pub fn all_agree<E: Election>(world: &World<Machine<E>>) -> bool {
    let running = || world.nodes().filter(|&(id, _)| world.is_running(id));
    let Some((highest, _)) = running().last() else { return true };
    let token = own_token(world, highest);
    token.is_some() && running().all(|(_, machine)| machine.state.leader() == token)
}

pub(crate) fn run_until_agreed<E: Election>(world: &mut World<Machine<E>>) {
    let took = world.run_until_condition(E::RECOVERY_TIME, all_agree);
    assert!(took.is_some(), "the nodes do not agree on the highest running node in time");
}

/// Runs the world for `time`, and panics if the nodes disagree after any event.
pub fn assert_stable_for<E: Election>(world: &mut World<Machine<E>>, time: Duration) {
    world.run_until(world.now() + time, |world| {
        assert!(all_agree(world), "a healthy leader was lost");
    });
}
