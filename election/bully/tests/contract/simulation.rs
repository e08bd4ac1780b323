//! Runs the Bully algorithm on a simulated network with injected faults.
//!
//! A `simnet::World` holds the nodes, their disks, the network and a virtual clock. All its
//! randomness comes from one seed, and `seeds` repeats a scenario with many seeds.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bully::{Core, Message, NodeId, Outgoing, Token};
use simnet::{Chaos, Fault, Input, Outbox, Process, World, seeds};

use crate::RECOVERY_DELAYS;

const NODE_IDS: [NodeId; 5] = [2, 5, 1, 4, 3];
/// This is the longest delay of a simulated link without faults.
const MAX_DELAY: Duration = ms(2);
/// A leader is guaranteed within this time after the last fault.
pub(crate) const RECOVERY_TIME: Duration = MAX_DELAY.saturating_mul(RECOVERY_DELAYS);

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Drives a `Core` in the simulator.
pub(crate) struct Machine {
    pub(crate) core: Core,
    /// Every message that this node has sent since it started.
    pub(crate) sent: Vec<Message>,
    /// This number is different for every start of every node.
    incarnation: u64,
    /// The epoch of each unfinished disk write, by the number of the write.
    pending_writes: BTreeMap<u64, u64>,
}

/// Gives a message the `Display` that the simulator needs for its traces.
#[derive(Clone, Debug)]
pub(crate) struct Traced(Message);

impl fmt::Display for Traced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl Process for Machine {
    type Message = Traced;
    type Write = u64;
    type Disk = u64;

    fn persist(disk: &mut u64, epoch: u64) {
        assert!(epoch > *disk, "epoch {epoch} was saved after epoch {disk}");
        *disk = epoch;
    }

    fn handle(&mut self, now: Duration, input: Input<Traced>, out: &mut Outbox<Self>) {
        match input {
            Input::Start | Input::Timer => self.core.tick(now),
            Input::Message { from, message: Traced(message) } => {
                self.core.receive(now, from, message);
            }
            Input::Saved(write) => {
                if let Some(epoch) = self.pending_writes.remove(&write) {
                    self.core.epoch_saved(now, epoch);
                }
            }
        }
        self.send_and_save(out);
    }

    fn deadline(&self) -> Option<Duration> {
        Some(self.core.deadline())
    }
}

impl Machine {
    fn send_and_save(&mut self, out: &mut Outbox<Self>) {
        for Outgoing { to, message } in self.core.take_messages() {
            self.sent.push(message);
            out.send(to, Traced(message));
        }
        if let Some(epoch) = self.core.take_epoch_to_save() {
            let write = out.save(epoch);
            self.pending_writes.insert(write, epoch);
        }
    }
}

/// Creates a world whose nodes have not been started yet.
pub(crate) fn new_world(seed: u64, ids: &[NodeId], max_delay: Duration) -> World<Machine> {
    let cluster = ids.to_vec();
    let mut incarnation = 0;
    World::new(seed, ids.iter().copied(), move |id, &saved_epoch: &u64| {
        incarnation += 1;
        let core = Core::new(id, cluster.iter().copied(), max_delay, saved_epoch);
        Machine { core, sent: Vec::new(), incarnation, pending_writes: BTreeMap::new() }
    })
}

/// Creates a world in which five nodes have elected node 5.
pub(crate) fn world_with_leader() -> World<Machine> {
    let mut world = new_world(1, &NODE_IDS, MAX_DELAY);
    world.start_all();
    run_until_agreed(&mut world);
    world
}

/// Returns the token of a node that considers itself the leader.
fn own_token(world: &World<Machine>, id: NodeId) -> Option<Token> {
    world.node(id)?.core.leader().filter(|token| token.id == id)
}

/// Returns whether all running nodes follow the highest of them under the same token.
pub(crate) fn all_agree(world: &World<Machine>) -> bool {
    let running = || world.nodes().filter(|&(id, _)| world.is_running(id));
    let Some((highest, _)) = running().last() else { return true };
    let token = own_token(world, highest);
    token.is_some() && running().all(|(_, machine)| machine.core.leader() == token)
}

fn run_until_agreed(world: &mut World<Machine>) {
    let took = world.run_until_condition(RECOVERY_TIME, all_agree);
    assert!(took.is_some(), "no agreement within {RECOVERY_DELAYS} message delays");
}

pub(crate) fn assert_stable_for(world: &mut World<Machine>, time: Duration) {
    world.run_until(world.now() + time, |world| assert!(all_agree(world), "the leader changed"));
}

#[test]
fn the_highest_running_node_leads_within_the_guaranteed_time() {
    seeds(200, |seed| {
        let mut world = new_world(seed, &NODE_IDS, MAX_DELAY);
        for id in NODE_IDS {
            world.set_disk(id, ms(0)..=ms(1));
        }
        world.start_all();

        let crashes =
            Chaos { faults: vec![Fault::Crash], interval: ms(1)..=ms(40), ..Chaos::default() };
        for _ in 0..10 {
            let last_fault = world.now() + ms(200);
            crashes.run(&mut world, last_fault, |_| ());
            run_until_agreed(&mut world);

            // Messages from crashed nodes may still be in flight, so let the recovery time pass.
            world.run_until(last_fault + RECOVERY_TIME, |_| ());
            assert_stable_for(&mut world, ms(100));
        }
    });
}

/// The faults are message loss and reordering, crashes, partitions, pauses, slow disks and drift.
#[test]
fn there_can_be_two_leaders_but_no_token_is_used_twice() {
    let mut runs_with_two_leaders = 0;
    let runs = seeds(1_000, |seed| {
        let mut token_owners = BTreeMap::new();
        let mut had_two_leaders = false;
        let mut check = |world: &World<Machine>| {
            let mut leaders = 0;
            for (id, machine) in world.nodes() {
                let Some(token) = machine.core.leader().filter(|token| token.id == id) else {
                    continue;
                };
                let owner = *token_owners.entry(token).or_insert(machine.incarnation);
                assert_eq!(owner, machine.incarnation, "{token:?} is used twice");
                leaders += 1;
            }
            had_two_leaders |= leaders > 1;
        };

        let mut world = new_world(seed, &NODE_IDS, MAX_DELAY);
        world.start_all();
        let chaos = Chaos { max_write_delay: ms(10), ..Chaos::default() };
        chaos.run(&mut world, ms(3_000), &mut check);

        // Slow links and disks first have to deliver what they still hold.
        world.end_faults();
        world.run_until(world.now() + ms(100), &mut check);
        run_until_agreed(&mut world);
        assert_stable_for(&mut world, ms(1_000));

        runs_with_two_leaders += usize::from(had_two_leaders);
    });

    if runs >= 1_000 {
        assert!(runs_with_two_leaders > 100, "only {runs_with_two_leaders} runs had two leaders");
    }
}

/// Node 5 is partitioned from the other nodes but can still reach the storage.
#[test]
fn fencing_tokens_protect_storage_from_a_second_leader() {
    // The storage accepts a write only if it has not seen a greater token.
    let mut greatest = None;
    let mut try_write = |token: Token| {
        greatest = greatest.max(Some(token));
        greatest == Some(token)
    };

    let mut world = world_with_leader();
    world.partition(&[5]);
    world.run_for(RECOVERY_TIME);
    let old = own_token(&world, 5).expect("node 5 still leads");
    let new = own_token(&world, 4).expect("node 4 leads too");

    assert!(try_write(old));
    assert!(try_write(new));
    assert!(!try_write(old), "the old leader is fenced off");

    world.call(5, |machine, now, out| {
        machine.core.token_rejected(now, new);
        machine.send_and_save(out);
    });
    world.run_for(RECOVERY_TIME);
    let newest = own_token(&world, 5).expect("node 5 leads again");
    assert!(try_write(newest), "it has taken a greater token");

    world.heal();
    run_until_agreed(&mut world);
}

#[test]
fn the_highest_node_can_return_at_any_moment() {
    for downtime in 0..RECOVERY_TIME.as_millis() as u64 {
        let mut world = world_with_leader();
        world.crash(5);
        world.run_for(ms(downtime));
        let interim_token = world.node(4).unwrap().core.leader();

        world.start(5);
        run_until_agreed(&mut world);
        assert!(own_token(&world, 5) > interim_token, "after {downtime} ms");

        world.run_for(RECOVERY_TIME);
        assert_stable_for(&mut world, RECOVERY_TIME);
    }
}

#[test]
fn the_last_running_node_leads() {
    for survivor in NODE_IDS {
        let mut world = world_with_leader();
        for id in NODE_IDS.into_iter().filter(|&id| id != survivor) {
            world.crash(id);
        }
        run_until_agreed(&mut world);
    }
}

#[test]
fn unrelated_messages_do_not_postpone_an_election() {
    let mut world = world_with_leader();
    world.crash(5);

    // Every millisecond, each of the four survivors sends a message to the next one.
    for _ in 0..RECOVERY_TIME.as_millis() {
        for from in 1..=4 {
            let to = from % 4 + 1;
            world.call(from, |_, _, out| out.send(to, Traced(Message::Ok)));
        }
        world.run_for(ms(1));
    }
    assert!(all_agree(&world));
}

#[test]
fn a_disk_that_is_slower_than_every_timeout_only_delays_the_election() {
    let write_time = 10 * RECOVERY_TIME;
    let mut world = new_world(1, &NODE_IDS, MAX_DELAY);
    for id in NODE_IDS {
        world.set_disk(id, write_time..=write_time);
    }
    world.start_all();

    world.run_for(write_time);
    run_until_agreed(&mut world);
    assert_eq!(own_token(&world, 5), Some(Token { epoch: 1, id: 5 }));
}

#[test]
fn a_follower_ignores_a_rejected_token() {
    let world = world_with_leader();
    let follower = &world.node(1).unwrap().core;

    let mut changed = follower.clone();
    changed.token_rejected(world.now(), Token { epoch: 99, id: 2 });
    assert_eq!(changed, *follower);
}

#[test]
fn a_rejected_token_does_not_restart_a_running_election() {
    let mut core = Core::new(1, [1, 2], MAX_DELAY, 0);
    core.tick(ms(0));
    let deadline = core.deadline();

    core.token_rejected(ms(1), Token { epoch: 99, id: 2 });
    assert_eq!(core.deadline(), deadline);
}

#[test]
fn a_node_that_got_an_answer_asks_again_before_it_leads() {
    let mut core = Core::new(1, [1, 2], MAX_DELAY, 0);
    core.tick(ms(0));
    core.receive(ms(1), 2, Message::Ok);
    core.take_messages();

    core.tick(core.deadline());
    assert_eq!(core.take_messages(), [Outgoing { to: 2, message: Message::Election }]);
}

#[test]
fn a_node_that_became_a_follower_during_its_save_does_not_lead() {
    let mut core = Core::new(2, [1, 2, 3], MAX_DELAY, 0);
    core.tick(ms(0));
    let now = core.deadline();
    core.tick(now);
    let epoch = core.take_epoch_to_save().unwrap();

    // Node 3 has chosen the same epoch.
    core.receive(now, 3, Message::Coordinator { epoch });
    let follower = core.clone();
    core.epoch_saved(now, epoch);
    assert_eq!(core, follower);
}

#[test]
fn messages_from_outside_the_cluster_are_ignored() {
    let unknown_node = 99;
    let world = world_with_leader();
    let seen = Token { epoch: 99, id: unknown_node };
    let coordinator = Message::Coordinator { epoch: 99 };

    for (_, machine) in world.nodes() {
        let mut changed = machine.core.clone();
        for message in [Message::Election, Message::Ok, coordinator, Message::Stale { seen }] {
            changed.receive(world.now(), unknown_node, message);
        }
        assert_eq!(changed, machine.core);
    }
}

#[test]
#[should_panic(expected = "including node 9")]
fn a_node_must_be_in_its_cluster() {
    Core::new(9, NODE_IDS, MAX_DELAY, 0);
}

#[test]
#[should_panic(expected = "at least 1 ms")]
fn a_max_delay_of_zero_is_rejected() {
    Core::new(1, NODE_IDS, Duration::ZERO, 0);
}

#[test]
#[should_panic(expected = "only once")]
fn a_duplicate_id_is_rejected() {
    Core::new(1, [1, 2, 2], MAX_DELAY, 0);
}

#[test]
#[should_panic(expected = "restore the saved epoch")]
fn a_saved_epoch_that_has_no_successor_is_rejected() {
    Core::new(1, NODE_IDS, MAX_DELAY, u64::MAX);
}
