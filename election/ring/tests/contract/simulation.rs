//! Runs the ring algorithm on a simulated network with injected faults.
//!
//! The simulation is in `tools/testing/election-tests`, with the scenarios that Bully and Ring share. The
//! tests after those scenarios belong to this recipe.

use std::time::Duration;

use election_tests::Election;
use election_tests::simulation::{MAX_DELAY, NODE_IDS, Traced, all_agree, ms, world_with_leader};
use ring::{Body, Claim, Config, Message, State, Token};

use crate::adapter::{Ring, config};

election_tests::test_all_scenarios!(Ring);

#[test]
fn stray_acknowledgments_do_not_postpone_an_election() {
    let mut world = world_with_leader::<Ring>();
    world.crash(5);

    // Every millisecond, each of the four survivors sends an acknowledgment to another one.
    for _ in 0..Ring::RECOVERY_TIME.as_millis() {
        for from in 1..=4 {
            let to = from % 4 + 1;
            world.call(from, |_, _, out| {
                out.send(to, Traced(Message { from, to, body: Body::Ack }));
            });
        }
        world.run_for(ms(1));
    }
    assert!(all_agree(&world));
}

#[test]
fn a_leader_ignores_a_rejection_in_favor_of_a_smaller_token() {
    let world = world_with_leader::<Ring>();
    let leader = &world.node(5).unwrap().state;

    let mut changed = leader.clone();
    changed.token_rejected(world.now(), Token { epoch: 0, id: 2 });
    assert_eq!(changed, *leader);
}

#[test]
fn messages_from_outside_the_ring_or_for_another_node_are_ignored() {
    let mut state = State::new(config(2, &[1, 2, 3], MAX_DELAY), 0);
    let before = state.clone();

    let body = Body::Claim(Claim { token: Token { epoch: 7, id: 3 }, elected: true, sequence: 1 });
    state.receive(ms(0), Message { from: 99, to: 2, body });
    state.receive(ms(0), Message { from: 1, to: 99, body });
    assert_eq!(state, before);
}

#[test]
fn an_unknown_candidate_is_ignored() {
    let mut state = State::new(config(2, &[1, 2, 3], MAX_DELAY), 0);
    let before = state.clone();

    let claim = Claim { token: Token { epoch: 7, id: 99 }, elected: true, sequence: 1 };
    state.receive(ms(0), Message { from: 1, to: 2, body: Body::Claim(claim) });
    assert_eq!(state, before);
}

#[test]
#[should_panic(expected = "including node 9")]
fn a_node_must_be_in_its_ring() {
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
#[should_panic(expected = "for this ring")]
fn timeouts_that_leave_no_time_for_an_acknowledgment_are_rejected() {
    let config = config(1, &NODE_IDS, MAX_DELAY);
    State::new(Config { heartbeat_interval: ms(1), election_timeout: ms(10), ..config }, 0);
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
