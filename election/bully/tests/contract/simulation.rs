//! Runs the Bully algorithm on a simulated network with injected faults.
//!
//! The simulation is in `tools/testing/election-tests`, with the scenarios that Bully and Ring share. The
//! tests after those scenarios belong to this recipe.

use std::time::Duration;

use bully::{Body, Config, Message, State, Token};
use election_tests::simulation::{MAX_DELAY, NODE_IDS, Traced, all_agree, ms, world_with_leader};
use election_tests::{Election, scenarios};

use crate::adapter::{Bully, config};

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
            world
                .call(from, |_, _, out| out.send(to, Traced(Message { from, to, body: Body::Ok })));
        }
        world.run_for(ms(1));
    }
    assert!(all_agree(&world));
}

#[test]
fn a_rejected_token_does_not_restart_a_running_election() {
    let mut state = State::new(config(1, &[1, 2], MAX_DELAY), 0);
    state.tick(ms(0));
    let deadline = state.deadline();

    state.token_rejected(ms(1), Token { epoch: 99, id: 2 });
    assert_eq!(state.deadline(), deadline);
}

#[test]
fn a_node_that_got_an_answer_asks_again_before_it_leads() {
    let mut state = State::new(config(1, &[1, 2], MAX_DELAY), 0);
    state.tick(ms(0));
    state.receive(ms(1), Message { from: 2, to: 1, body: Body::Ok });
    state.take_messages();

    state.tick(state.deadline());
    assert_eq!(state.take_messages(), [Message { from: 1, to: 2, body: Body::Election }]);
}

#[test]
fn a_node_that_became_a_follower_during_its_save_does_not_lead() {
    let mut state = State::new(config(2, &[1, 2, 3], MAX_DELAY), 0);
    state.tick(ms(0));
    let now = state.deadline();
    state.tick(now);
    let epoch = state.take_epoch_to_save().unwrap();

    // Node 3 has chosen the same epoch.
    state.receive(now, Message { from: 3, to: 2, body: Body::Coordinator { epoch } });
    let follower = state.clone();
    state.epoch_saved(now, epoch);
    assert_eq!(state, follower);
}

#[test]
fn messages_from_outside_the_cluster_or_for_another_node_are_ignored() {
    let world = world_with_leader::<Bully>();
    let seen = Token { epoch: 99, id: 1 };
    let bodies = [Body::Election, Body::Ok, Body::Coordinator { epoch: 99 }, Body::Stale { seen }];

    for (id, machine) in world.nodes() {
        let mut changed = machine.state.clone();
        for body in bodies {
            changed.receive(world.now(), Message { from: 99, to: id, body });
            changed.receive(world.now(), Message { from: 0, to: id, body });
            changed.receive(world.now(), Message { from: 3, to: 99, body });
        }
        assert_eq!(changed, machine.state);
    }
}

#[test]
#[should_panic(expected = "including node 9")]
fn a_node_must_be_in_its_cluster() {
    State::new(config(9, &NODE_IDS, MAX_DELAY), 0);
}

#[test]
#[should_panic(expected = "at least 1 ms")]
fn a_heartbeat_interval_of_zero_is_rejected() {
    State::new(Config { heartbeat_interval: Duration::ZERO, ..config(1, &NODE_IDS, MAX_DELAY) }, 0);
}

#[test]
#[should_panic(expected = "at least twice")]
fn an_election_timeout_of_one_heartbeat_is_rejected() {
    let config = config(1, &NODE_IDS, MAX_DELAY);
    State::new(Config { election_timeout: config.heartbeat_interval, ..config }, 0);
}

#[test]
#[should_panic(expected = "at most a day")]
fn an_election_timeout_that_would_overflow_the_clock_is_rejected() {
    State::new(Config { election_timeout: Duration::MAX, ..config(1, &NODE_IDS, MAX_DELAY) }, 0);
}

#[test]
#[should_panic(expected = "only once")]
fn a_duplicate_id_is_rejected() {
    State::new(config(1, &[1, 2, 2], MAX_DELAY), 0);
}
