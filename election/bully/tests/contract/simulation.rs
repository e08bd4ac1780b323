//! Runs the Bully algorithm on a simulated network with injected faults.
//!
//! The simulation is in `tools/testing/election-tests`, with the scenarios that Bully and Ring share. The
//! tests after those scenarios belong to this recipe.

use std::time::Duration;

use bully::{Body, Config, Message, State, Token};
use election_tests::Election;
use election_tests::simulation::{MAX_DELAY, NODE_IDS, Traced, all_agree, ms, world_with_leader};

use crate::adapter::{Bully, config};

election_tests::test_all_scenarios!(Bully);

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
