//! Tests of how claims travel when nodes have crashed.

use ring::{Claim, Core, Message, Token};

use crate::simulation::{RECOVERY_TIME, assert_stable_for, ms, world_with_leader};

#[test]
fn the_claim_of_a_crashed_leader_stops_circling() {
    let mut world = world_with_leader();
    world.crash(5);
    world.run_for(RECOVERY_TIME);
    assert_stable_for(&mut world, ms(1_000));

    for (id, machine) in world.nodes() {
        for message in machine.sent.iter().rev().take(10) {
            let is_from_5 = matches!(message, Message::Claim(claim) if claim.token.id == 5);
            assert!(!is_from_5, "node {id} still forwards the claim");
        }
    }
}

/// Claims arrive faster than the timeout for an acknowledgment, which they must not extend.
#[test]
fn a_dead_successor_is_skipped_however_often_claims_arrive() {
    let mut core = Core::new(4, [4, 3, 2, 5], ms(2), 0);
    for sequence in 1..20 {
        let now = ms(sequence);
        let claim = Claim { token: Token { epoch: 7, id: 5 }, elected: true, sequence };
        core.receive(now, 5, Message::Claim(claim));
        core.tick(now);
    }

    let sent = core.take_messages();
    assert!(sent.iter().any(|outgoing| outgoing.to == 2), "node 3 was never skipped");
}
