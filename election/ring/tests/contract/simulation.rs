//! Runs the ring algorithm on a simulated network with injected faults.
//!
//! The simulation is in `tools/election-tests`, with the scenarios that Bully and Ring share. The
//! tests after those scenarios belong to this recipe.

use std::time::Duration;

use election_tests::simulation::{MAX_DELAY, NODE_IDS, Traced, all_agree, ms, world_with_leader};
use election_tests::{Election, scenarios};
use ring::{Core, Message, Token};

use crate::adapter::Ring;

#[test]
fn the_highest_running_node_leads_within_the_guaranteed_time() {
    scenarios::the_highest_running_node_leads_within_the_guaranteed_time::<Ring>();
}

#[test]
fn there_can_be_two_leaders_but_no_token_is_used_twice() {
    scenarios::there_can_be_two_leaders_but_no_token_is_used_twice::<Ring>();
}

#[test]
fn fencing_tokens_protect_storage_from_a_second_leader() {
    scenarios::fencing_tokens_protect_storage_from_a_second_leader::<Ring>();
}

#[test]
fn the_highest_node_can_return_at_any_moment() {
    scenarios::the_highest_node_can_return_at_any_moment::<Ring>();
}

#[test]
fn the_last_running_node_leads() {
    scenarios::the_last_running_node_leads::<Ring>();
}

#[test]
fn a_disk_that_is_slower_than_every_timeout_only_delays_the_election() {
    scenarios::a_disk_that_is_slower_than_every_timeout_only_delays_the_election::<Ring>();
}

#[test]
fn a_follower_ignores_a_rejected_token() {
    scenarios::a_follower_ignores_a_rejected_token::<Ring>();
}

#[test]
fn stray_acknowledgments_do_not_postpone_an_election() {
    let mut world = world_with_leader::<Ring>();
    world.crash(5);

    // Every millisecond, each of the four survivors sends an acknowledgment to another one.
    for _ in 0..Ring::RECOVERY_TIME.as_millis() {
        for from in 1..=4 {
            let to = from % 4 + 1;
            world.call(from, |_, _, out| out.send(to, Traced(Message::Ack)));
        }
        world.run_for(ms(1));
    }
    assert!(all_agree(&world));
}

#[test]
fn a_leader_ignores_a_rejection_in_favor_of_a_smaller_token() {
    let world = world_with_leader::<Ring>();
    let leader = &world.node(5).unwrap().core;

    let mut changed = leader.clone();
    changed.token_rejected(world.now(), Token { epoch: 0, id: 2 });
    assert_eq!(changed, *leader);
}

#[test]
fn messages_from_outside_the_ring_are_ignored() {
    let unknown_node = 99;
    let world = world_with_leader::<Ring>();

    // Replay everything that the leader has sent, as if it came from the unknown node.
    for (_, machine) in world.nodes() {
        let mut changed = machine.core.clone();
        for &message in &world.node(5).unwrap().sent {
            changed.receive(world.now(), unknown_node, message);
        }
        assert_eq!(changed, machine.core);
    }
}

#[test]
#[should_panic(expected = "including node 9")]
fn a_node_must_be_in_its_ring() {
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
