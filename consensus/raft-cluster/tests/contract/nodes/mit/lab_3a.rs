//! Lab 3A: elections.

use crate::nodes::cluster::{Cluster, ELECTION};

/// A leader is elected, and keeps its term while nothing fails.
#[test]
fn initial_election() {
    let cluster = Cluster::new(3);
    cluster.leader();
    let term = cluster.term();
    assert!(term >= 1);
    let has_new_term = || cluster.statuses().values().any(|status| status.term != term);
    let is_stable = cluster.events.never(ELECTION * 2, has_new_term);
    // As in the labs, a new term is tolerated, because a busy machine can delay heartbeats.
    assert!(is_stable || cluster.term() > term);
    cluster.leader();
}

#[test]
fn re_election() {
    let cluster = Cluster::new(3);
    let first = cluster.leader();
    cluster.isolate([first]);
    let second = cluster.leader();
    assert_ne!(first, second);

    // The old leader rejoins as a follower.
    cluster.heal([first]);
    let second = cluster.leader();

    // A single node cannot elect a leader.
    let other = cluster.after(second, 1);
    cluster.isolate([second, other]);
    cluster.assert_no_leader();

    // Two nodes can, and the third does not disrupt them.
    cluster.heal([other]);
    cluster.leader();
    cluster.heal([second]);
    cluster.leader();
}

/// In each of ten rounds, three of seven nodes are isolated.
#[test]
fn many_elections() {
    let cluster = Cluster::new(7);
    let mut leader = cluster.leader();
    for round in 1..=10 {
        let isolated = [leader, cluster.after(leader, round % 5 + 1), cluster.after(leader, 6)];
        cluster.isolate(isolated);
        let next = cluster.leader();
        assert!(!isolated.contains(&next), "an isolated node was elected");
        cluster.heal(isolated);
        leader = cluster.leader();
    }
}
