//! Tests of how claims travel around the ring, and past crashed nodes.
//!
//! A claim is the message with which a node runs for leader, and which the leader repeats as its
//! heartbeat. Each node forwards it to its successor, and skips one that does not acknowledge it.
//! `world_with_leader` simulates five nodes that have elected node 5.

use election_tests::Election;
use election_tests::simulation::{all_agree, assert_stable_for, ms, new_world, world_with_leader};
use ring::{Body, Claim, Message, State, Token};

use crate::adapter::{Ring, config};

/// Returns the recipients and the bodies of what node 2 of three sends when it gets a claim.
fn replies_to(claim: Claim) -> Vec<(u64, Body)> {
    let mut state = State::new(config(2, &[1, 2, 3], ms(2)), 0);
    state.receive(ms(0), Message { from: 1, to: 2, body: Body::Claim(claim) });
    state.take_messages().iter().map(|message| (message.to, message.body)).collect()
}

#[test]
fn a_claim_is_acknowledged_and_forwarded_or_replaced_by_that_of_a_higher_node() {
    let claim = |id| Claim { token: Token { epoch: 7, id }, elected: false, sequence: 1 };
    assert_eq!(replies_to(claim(3)), [(1, Body::Ack), (3, Body::Claim(claim(3)))]);
    assert_eq!(replies_to(claim(1)), [(1, Body::Ack), (3, Body::Claim(claim(2)))]);
}

#[test]
fn the_claim_of_a_crashed_leader_stops_circling() {
    let mut world = world_with_leader::<Ring>();
    world.crash(5);
    world.run_for(Ring::RECOVERY_TIME);
    assert_stable_for(&mut world, ms(1_000));

    for (id, machine) in world.nodes() {
        let recent_messages = machine.sent.iter().rev().take(10);
        for message in recent_messages {
            let is_from_5 = matches!(message.body, Body::Claim(claim) if claim.token.id == 5);
            assert!(!is_from_5, "node {id} still forwards the claim");
        }
    }
}

/// Claims arrive faster than the timeout for an acknowledgment, which they must not extend.
#[test]
fn a_dead_successor_is_skipped_however_often_claims_arrive() {
    // Node 4 gets a claim from node 5 every millisecond. Its successor, node 3, never answers.
    let max_delay = ms(2);
    let mut state = State::new(config(4, &[4, 3, 2, 5], max_delay), 0);
    for sequence in 1..20 {
        let now = ms(sequence);
        let claim = Claim { token: Token { epoch: 7, id: 5 }, elected: true, sequence };
        state.receive(now, Message { from: 5, to: 4, body: Body::Claim(claim) });
        state.tick(now);
    }

    let sent = state.take_messages();
    assert!(sent.iter().any(|message| message.to == 2), "node 3 was never skipped");
}

#[test]
fn a_successor_is_not_skipped_before_its_deadline() {
    let mut state = State::new(config(1, &[1, 2, 3], ms(2)), 0);
    state.tick(ms(0));
    state.take_messages();

    state.tick(ms(5));
    assert_eq!(state.take_messages(), []);
}

#[test]
fn waiting_for_an_acknowledgment_does_not_delay_the_next_claim() {
    // An acknowledgment may take 6 ms, and the claim is repeated after a lap of 18 ms.
    let mut state = State::new(config(1, &[1, 2, 3], ms(2)), 0);
    state.tick(ms(0));
    state.tick(ms(17));
    assert_eq!(state.deadline(), ms(18));
}

#[test]
fn the_last_running_node_of_a_large_ring_wins_within_three_election_timeouts() {
    let cluster: Vec<_> = (1..=100).collect();
    let config = config(1, &cluster, ms(2));
    let limit = 3 * config.election_timeout;
    let mut state = State::new(config, 0);
    while state.take_epoch_to_save().is_none() {
        assert!(state.deadline() <= limit, "it is still skipping crashed nodes");
        state.tick(state.deadline());
    }
}

/// These are the frames on the recipe's page.
#[test]
fn each_rule_on_the_page_cures_its_failure() {
    // Returns the leader in the end, and how often `from` has sent a claim of node 5 to `to`.
    let elect = |crashed: &[u64], from, to| {
        let mut world = new_world::<Ring>(1, &[1, 2, 3, 4, 5], ms(2));
        world.start_all(); // Every node sends its claim at once.
        for &id in crashed {
            world.crash(id);
        }
        world.run_for(Ring::RECOVERY_TIME);
        assert!(all_agree(&world));

        let sender = world.node(from).unwrap();
        let sent = sender.sent.iter().filter(|message| message.to == to);
        let of_5 =
            sent.filter(|sent| matches!(sent.body, Body::Claim(claim) if claim.token.id == 5));
        (sender.state.leader().unwrap(), of_5.count())
    };

    assert_eq!(elect(&[], 2, 4), (Token { epoch: 1, id: 5 }, 0), "no node is skipped");
    assert!(matches!(elect(&[3], 2, 4), (Token { epoch: 1, id: 5 }, 1..)), "node 3 is skipped");
    assert_eq!(elect(&[5], 4, 1).1, 1, "the claim of node 5 gets back to node 1");
    assert_eq!(elect(&[5], 1, 2), (Token { epoch: 2, id: 4 }, 1), "which forwards it only once");
}
