//! Counts the messages of one election on a network that loses none.

use std::collections::BTreeSet;

use bully::{Message, NodeId};
use simnet::Link;

use crate::simulation::{all_agree, ms, new_world};

/// Crashes the leader of `n` nodes, lets the `initiators` notice that at the same time, and counts
/// the messages until all nodes follow the next leader.
fn count_messages(n: NodeId, initiators: &BTreeSet<NodeId>) -> u64 {
    let ids: Vec<_> = (1..=n).collect();
    let mut world = new_world(1, &ids, ms(1_000));
    world.set_links(Link::with_delay(ms(1)..=ms(3)));
    world.start_all();

    // The last heartbeat is sent at 4 s, so the followers time out at 9 s.
    world.run_for(ms(4_500));
    world.crash(n);
    world.run_for(ms(4_400));

    // One more heartbeat keeps all but the initiators from timing out.
    let heartbeat = Message::Coordinator { epoch: 1 };
    for id in (1..n).filter(|id| !initiators.contains(id)) {
        world.call(id, |machine, now, _| machine.core.receive(now, n, heartbeat));
    }

    let sent_before = world.counts().sent;
    world.run_for(ms(4_000));
    assert!(all_agree(&world));
    world.counts().sent - sent_before
}

/// The m running nodes from the initiator upwards exchange m * m `Election` and `Ok` messages. The
/// winner then sends `Coordinator` to the other n - 2.
#[test]
fn an_election_takes_m_squared_plus_n_minus_2_messages() {
    for n in [2, 3, 4, 5, 6, 7, 10, 20] {
        for initiator in 1..n {
            let m = n - initiator;
            let messages = count_messages(n, &BTreeSet::from([initiator]));
            assert_eq!(messages, m * m + n - 2, "node {initiator} of {n} notices");
        }
    }
}

#[test]
fn only_the_lowest_initiator_affects_the_number_of_messages() {
    let n = 7;
    // Each bit of `subset` says whether one of the six followers is an initiator.
    for subset in 1..64_u64 {
        let initiators: BTreeSet<_> = (1..n).filter(|id| subset & (1 << (id - 1)) != 0).collect();
        let m = n - initiators.first().unwrap();
        assert_eq!(count_messages(n, &initiators), m * m + n - 2, "{initiators:?}");
    }
}
