//! Runs the Bully algorithm on a simulated network with injected faults.
//!
//! The simulation is in `tools/election-tests`, with the scenarios that Bully and Ring share. The
//! tests after those scenarios belong to this recipe.

use std::time::Duration;

use bully::{Core, Message, Outgoing, Token};
use election_tests::simulation::{MAX_DELAY, NODE_IDS, Traced, all_agree, ms, world_with_leader};
use election_tests::{Election, scenarios};

use crate::adapter::Bully;

#[test]
fn the_highest_running_node_leads_within_the_guaranteed_time() {
    scenarios::the_highest_running_node_leads_within_the_guaranteed_time::<Bully>();
}

#[test]
fn there_can_be_two_leaders_but_no_token_is_used_twice() {
    scenarios::there_can_be_two_leaders_but_no_token_is_used_twice::<Bully>();
}

#[test]
fn fencing_tokens_protect_storage_from_a_second_leader() {
    scenarios::fencing_tokens_protect_storage_from_a_second_leader::<Bully>();
}

#[test]
fn the_highest_node_can_return_at_any_moment() {
    scenarios::the_highest_node_can_return_at_any_moment::<Bully>();
}

#[test]
fn the_last_running_node_leads() {
    scenarios::the_last_running_node_leads::<Bully>();
}

#[test]
fn a_disk_that_is_slower_than_every_timeout_only_delays_the_election() {
    scenarios::a_disk_that_is_slower_than_every_timeout_only_delays_the_election::<Bully>();
}

#[test]
fn a_follower_ignores_a_rejected_token() {
    scenarios::a_follower_ignores_a_rejected_token::<Bully>();
}

#[test]
fn unrelated_messages_do_not_postpone_an_election() {
    let mut world = world_with_leader::<Bully>();
    world.crash(5);

    // Every millisecond, each of the four survivors sends a message to the next one.
    for _ in 0..Bully::RECOVERY_TIME.as_millis() {
        for from in 1..=4 {
            let to = from % 4 + 1;
            world.call(from, |_, _, out| out.send(to, Traced(Message::Ok)));
        }
        world.run_for(ms(1));
    }
    assert!(all_agree(&world));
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
    let world = world_with_leader::<Bully>();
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
