//! Lab 3B: log replication, its cost in messages, and old leaders with uncommitted entries.

use std::thread;
use std::time::Duration;

use raft_cluster::{Config, Index, NodeId, Pending};

use crate::nodes::cluster::{Cluster, ELECTION, Outcome};
use crate::nodes::events::let_run;

/// The limit that the labs set in [`count`].
const MAX_REQUESTS_PER_BATCH: u64 = 42;

/// Checks for a while that no node applies the command.
fn assert_not_applied(cluster: &Cluster, command: &[u8]) {
    let is_applied = || cluster.applied.nodes_with(command) > 0;
    assert!(cluster.events.never(ELECTION * 3, is_applied), "{command:?}");
}

#[test]
fn basic_agree() {
    let cluster = Cluster::new(3);
    let mut last = 0;
    for number in 1..=3_u8 {
        assert_eq!(cluster.applied.nodes_with(&[number]), 0);
        let index = cluster.commit([number], 3);
        assert!(index > last);
        assert_eq!(cluster.applied.command(index), Some(vec![number]));
        last = index;
    }
}

/// The number of bytes shows that each command is sent to each peer only once.
#[test]
fn rpc_bytes() {
    let cluster = Cluster::stable(3);
    cluster.commit([99], 3);
    let before = cluster.network.traffic().bytes;
    let mut sent = 0;
    for number in 0..10_u8 {
        let command = vec![number; 5000];
        sent += command.len() as u64;
        cluster.commit(command, 3);
    }
    let bytes = cluster.network.traffic().bytes - before;
    assert!(bytes >= 2 * sent, "only {bytes} bytes for two followers");
    // The labs allow one copy per node, and 50,000 bytes of overhead.
    assert!(bytes <= 3 * sent + 50_000, "{bytes} bytes for {sent}");
}

#[test]
fn follower_failure() {
    let cluster = Cluster::new(3);
    cluster.commit([101], 3);
    let leader = cluster.leader();
    cluster.isolate([cluster.after(leader, 1)]);
    cluster.commit([102], 2);
    cluster.commit([103], 2);

    // Isolate the other follower too.
    let leader = cluster.leader();
    cluster.isolate((1..=3).filter(|id| *id != leader));
    let pending = cluster.node(leader).submit(vec![104]);
    assert_not_applied(&cluster, &[104]);
    assert!(!matches!(pending.wait_timeout(Duration::ZERO), Ok(Ok(_))));
}

#[test]
fn leader_failure() {
    let cluster = Cluster::new(3);
    cluster.commit([101], 3);
    let first = cluster.leader();
    cluster.isolate([first]);
    cluster.commit([102], 2);
    cluster.commit([103], 2);
    let second = cluster.leader();
    assert_ne!(first, second);
    cluster.isolate([second]);
    let pending: Vec<_> = cluster.nodes().map(|node| node.submit(vec![104])).collect();
    assert_not_applied(&cluster, &[104]);
    for pending in pending {
        assert!(!matches!(pending.wait_timeout(Duration::ZERO), Ok(Ok(_))));
    }
}

/// A follower that was isolated catches up.
#[test]
fn fail_agree() {
    let cluster = Cluster::new(3);
    cluster.commit([101], 3);
    let isolated = cluster.after(cluster.leader(), 1);
    cluster.isolate([isolated]);
    for command in 102..=105_u8 {
        cluster.commit([command], 2);
    }
    assert_eq!(cluster.applied.nodes_with(&[105]), 2);
    cluster.heal([isolated]);
    cluster.commit([106], 3);
    cluster.commit([107], 3);
}

/// Two of five nodes commit nothing, and their entries do no harm when the others return.
#[test]
fn fail_no_agree() {
    let cluster = Cluster::new(5);
    cluster.commit([10], 5);
    let leader = cluster.leader();
    let isolated = [1, 2, 3].map(|offset| cluster.after(leader, offset));
    cluster.isolate(isolated);
    let lost = cluster.node(leader).submit(vec![20]);
    assert_not_applied(&cluster, &[20]);
    cluster.heal(isolated);
    let index = cluster.commit([30], 5);
    // The command has either been committed after all, or never will be.
    match lost.outcome() {
        Ok(before) => assert!(before < index),
        Err(_) => assert_eq!(cluster.applied.nodes_with(&[20]), 0),
    }
    cluster.commit([100], 5);
}

/// Five threads propose commands concurrently, within one term.
#[test]
fn concurrent_starts() {
    let cluster = Cluster::stable(3);
    for attempt in 0..5 {
        cluster.commit([attempt], 3);
        let (leader, term) = cluster.leader_and_term();
        let node = cluster.node(leader);
        let propose = |number: u8| node.submit(vec![100 + number]).outcome();
        let answers: Vec<_> = thread::scope(|scope| {
            let threads: Vec<_> =
                (0..5).map(|number| scope.spawn(move || propose(number))).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        if cluster.term() != term {
            continue; // The machine was busy, so try again.
        }
        let indices: Vec<Index> = answers.into_iter().map(Result::unwrap).collect();
        for (number, index) in (0..).zip(&indices) {
            cluster.wait_until_applied(*index, 3);
            assert_eq!(cluster.applied.command(*index), Some(vec![100 + number]));
        }
        return;
    }
    panic!("the term changed five times");
}

/// Counts the requests for an election, for a batch of commands, and during one idle second. This
/// test uses the labs' own timeouts, so that their limits apply.
#[test]
fn count() {
    let lab_timeouts = |config: &mut Config| {
        config.election = Duration::from_millis(300);
        config.heartbeat = Duration::from_millis(100);
    };
    let cluster = Cluster::with_config(3, lab_timeouts);
    cluster.leader();
    let elected = cluster.network.traffic().requests;
    assert!((1..=30).contains(&elected), "{elected} requests to elect a leader");

    let requests = requests_for_one_batch(&cluster);
    assert!(requests <= MAX_REQUESTS_PER_BATCH, "{requests} requests for one batch of commands");

    let before = cluster.network.traffic().requests;
    let term = cluster.term();
    let_run(Duration::from_secs(1));
    let idle = cluster.network.traffic().requests - before;
    // The limit does not apply if a busy machine has caused an election.
    assert!(cluster.term() > term || idle <= 60, "{idle} requests in an idle second");
}

/// Returns the number of requests that it takes to commit twelve commands within one term.
fn requests_for_one_batch(cluster: &Cluster) -> u64 {
    for attempt in 0..5 {
        cluster.commit([attempt], 3);
        let (leader, term) = cluster.leader_and_term();
        let before = cluster.network.traffic().requests;

        let node = cluster.node(leader);
        let all: Vec<_> = (100..112).map(|number| node.submit(vec![number])).collect();
        let answers: Vec<_> = all.into_iter().map(Outcome::outcome).collect();
        let Some(Ok(last)) = answers.last() else { continue };
        cluster.wait_until_applied(*last, 3);

        let requests = cluster.network.traffic().requests - before;
        if cluster.term() == term && answers.iter().all(Result::is_ok) {
            return requests;
        }
    }
    panic!("the term changed five times");
}

/// Proposes 50 commands, and waits until the leader's only follower has them.
fn propose_fifty(
    cluster: &Cluster,
    leader: NodeId,
    follower: NodeId,
    batch: u8,
) -> Vec<Pending<Index>> {
    let submit = |number| cluster.node(leader).submit(vec![batch, number]);
    let all = (0..50).map(submit).collect();
    let is_replicated = || cluster.status(leader).last == cluster.status(follower).last;
    cluster.events.wait_until("the follower received them", is_replicated);
    all
}

/// Commits 50 commands on three nodes.
fn commit_fifty(cluster: &Cluster, batch: u8) {
    for number in 0..49 {
        let answer = cluster.node(cluster.leader()).submit(vec![batch, number]);
        if answer.outcome().is_err() {
            cluster.commit([batch, number], 3);
        }
    }
    cluster.commit([batch, 49], 3);
}

/// Returns how many of a batch of 50 commands have been applied by any node.
fn count_applied(cluster: &Cluster, batch: u8) -> usize {
    (0..50).filter(|number| cluster.applied.nodes_with(&[batch, *number]) > 0).count()
}

/// An old leader rejoins with entries that the other nodes do not have.
#[test]
fn rejoin() {
    let cluster = Cluster::new(3);
    cluster.commit([101], 3);
    let first = cluster.leader();
    cluster.isolate([first]);
    let lost = [102, 103, 104].map(|number| cluster.node(first).submit(vec![0, number]));

    // The other two continue, and then their leader is isolated instead.
    cluster.commit([103], 2);
    let second = cluster.leader();
    cluster.isolate([second]);
    cluster.heal([first]);
    cluster.commit([104], 2);

    cluster.heal([second]);
    cluster.commit([105], 3);
    for (number, lost) in [102, 103, 104].into_iter().zip(lost) {
        assert!(lost.outcome().is_err(), "the entry was overwritten");
        assert_eq!(cluster.applied.nodes_with(&[0, number]), 0);
    }
}

/// Different leaders put 50 entries each at the same indexes, and the logs are then repaired.
#[test]
fn backup() {
    let cluster = Cluster::stable(5);
    cluster.commit([0], 5);
    let first = cluster.leader();
    let first_follower = cluster.after(first, 1);
    let three = [2, 3, 4].map(|offset| cluster.after(first, offset));

    // The leader and one follower get 50 entries that cannot be committed.
    cluster.isolate(three);
    let lost = propose_fifty(&cluster, first, first_follower, 1);
    cluster.isolate([first, first_follower]);

    // The other three commit 50 of their own.
    cluster.heal(three);
    commit_fifty(&cluster, 2);

    // Then one of them is isolated, and the other two get 50 that cannot be committed.
    let second = cluster.leader();
    let other = three.into_iter().find(|id| *id != second).unwrap();
    let second_follower = three.into_iter().find(|id| ![second, other].contains(id)).unwrap();
    cluster.isolate([other]);
    let lost_too = propose_fifty(&cluster, second, second_follower, 3);

    // The first leader and its follower form a majority with the node that was just isolated.
    cluster.isolate(1..=5);
    cluster.heal([first, first_follower, other]);
    commit_fifty(&cluster, 4);
    cluster.heal(1..=5);
    cluster.commit([5], 5);

    assert_eq!([1, 2, 3, 4].map(|batch| count_applied(&cluster, batch)), [0, 50, 0, 50]);
    for lost in lost.into_iter().chain(lost_too) {
        assert!(lost.outcome().is_err(), "the entry was overwritten");
    }
}
