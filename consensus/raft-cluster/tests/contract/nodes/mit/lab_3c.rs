//! Lab 3C: persistence. Nodes crash and restart from their disks, on reliable and unreliable
//! networks.

use std::time::Duration;

use crate::nodes::clients::with_clients;
use crate::nodes::cluster::{Cluster, ELECTION, Outcome};
use crate::nodes::events::let_run;
use crate::nodes::network::Conditions;

/// Commands survive a restart of all nodes, of the leader, and of a follower.
#[test]
fn persist_1() {
    let mut cluster = Cluster::on_folders(3, |_| {});
    cluster.commit([11], 3);
    cluster.restart_all();
    cluster.commit([12], 3);

    let leader = cluster.leader();
    cluster.restart(leader);
    cluster.commit([13], 3);

    let leader = cluster.leader();
    cluster.kill(leader);
    cluster.commit([14], 2);
    cluster.start(leader);
    cluster.commit([15], 3);

    let follower = cluster.after(cluster.leader(), 1);
    cluster.kill(follower);
    cluster.commit([16], 2);
    cluster.start(follower);
    let last = cluster.commit([17], 3);
    assert_eq!(cluster.applied.nodes_at(last), 3);
}

/// In each of five rounds, two different majorities have to carry the log forward.
#[test]
fn persist_2() {
    let mut cluster = Cluster::on_folders(5, |_| {});
    for round in 0..5_u8 {
        cluster.commit([round, 0], 5);
        let leader = cluster.leader();
        let [one, two, three, four] = [1, 2, 3, 4].map(|offset| cluster.after(leader, offset));
        cluster.kill(one);
        cluster.kill(two);
        cluster.commit([round, 1], 3);
        for id in [leader, three, four] {
            cluster.kill(id);
        }

        // The two that missed the second command need a third node, which has it.
        cluster.start(one);
        cluster.start(two);
        cluster.assert_no_leader();
        cluster.start(three);
        cluster.commit([round, 2], 3);
        cluster.start(four);
        cluster.start(leader);
    }
    cluster.commit([100], 5);
}

/// A node that missed a command forms a majority with a restarted node that has it.
#[test]
fn persist_3() {
    let mut cluster = Cluster::on_folders(3, |_| {});
    cluster.commit([101], 3);
    let leader = cluster.leader();
    let [one, two] = [1, 2].map(|offset| cluster.after(leader, offset));
    cluster.isolate([two]);
    cluster.commit([102], 2);
    cluster.kill(leader);
    cluster.kill(one);
    cluster.heal([two]);
    cluster.start(leader);
    cluster.commit([103], 2);
    cluster.start(one);
    cluster.commit([104], 3);
}

/// Each round removes one leader. The labs run 1,000 rounds, but most of those have no leader.
const ROUNDS: u8 = 15;

/// Waits for a varying time, so that some leaders fail just before a commit and some just after it.
fn vary_timing(round: u8) {
    if round.is_multiple_of(10) {
        let_run(ELECTION / 2);
    } else {
        let_run(Duration::from_micros(u64::from(round % 7) * 300));
    }
}

/// Figure 8 of the Raft paper: one leader after another is killed just after it appends an entry.
#[test]
fn figure_8() {
    let mut cluster = Cluster::new(5);
    cluster.commit([0], 1);
    let mut killed = 0;
    for round in 1..=ROUNDS {
        let Some(leader) = cluster.find_leader() else { continue };
        let _ = cluster.node(leader).submit(vec![1, round]);
        vary_timing(round);
        cluster.kill(leader);
        killed += 1;
        let down: Vec<_> = (1..=5).filter(|id| !cluster.is_running(*id)).collect();
        if down.len() > 2 {
            cluster.start(down[usize::from(round) % down.len()]);
        }
    }
    assert!(killed > ROUNDS / 2, "too few rounds had a leader");
    cluster.start_missing();
    cluster.commit([100], 5);
}

/// Like [`figure_8`], but leaders are isolated, and replies are reordered.
#[test]
fn figure_8_unreliable() {
    let cluster = Cluster::new(5);
    cluster.network.set(Conditions::UNRELIABLE);
    cluster.commit([0], 1);
    let mut isolated = Vec::new();
    let mut proposals = Vec::new();
    for round in 1..=ROUNDS {
        if round == ROUNDS / 5 {
            cluster.network.set(Conditions { late_replies: true, ..Conditions::UNRELIABLE });
        }
        for node in cluster.nodes() {
            proposals.push(node.submit(vec![1, round]));
        }
        let Some(leader) = cluster.find_leader() else { continue };
        vary_timing(round);
        cluster.isolate([leader]);
        isolated.push(leader);
        if isolated.len() > 2 {
            cluster.heal([isolated.remove(usize::from(round) % 3)]);
        }
    }
    assert!(isolated.len() > 1, "too few leaders were isolated");
    cluster.heal(isolated);
    cluster.commit([100], 5);
    // Every command must have an outcome by now.
    for pending in proposals {
        if let Ok(index) = pending.outcome() {
            assert!(cluster.applied.nodes_at(index) > 0);
        }
    }
}

/// Five commands are proposed at a time, while one in ten messages is lost.
#[test]
fn unreliable_agree() {
    let cluster = Cluster::new(5);
    cluster.network.set(Conditions::UNRELIABLE);
    for round in 1..50_u8 {
        if let Some(leader) = cluster.find_leader() {
            for client in 0..4 {
                drop(cluster.node(leader).submit(vec![round, client]));
            }
        }
        cluster.commit([round, 4], 1);
    }
    cluster.network.set(Conditions::default());
    cluster.commit([100], 5);
    for round in 1..50 {
        assert!(cluster.applied.nodes_with(&[round, 4]) > 0, "command {round} was lost");
    }
}

#[test]
fn reliable_churn() {
    churn(Conditions::default());
}

#[test]
fn unreliable_churn() {
    churn(Conditions::UNRELIABLE);
}

/// Three clients propose commands while nodes fail and recover. No acknowledged one may be lost.
fn churn(conditions: Conditions) {
    let mut cluster = Cluster::new(5);
    cluster.network.set(conditions);
    with_clients(&mut cluster, 3, inject_faults);
    cluster.commit([100], 5);
}

/// Isolates, reconnects, kills and starts nodes for 20 rounds, and then ends all faults.
fn inject_faults(cluster: &mut Cluster) {
    for round in 0..20_u64 {
        // The nodes take turns. Of every five rounds, one isolates a node and one kills another.
        let to_isolate = 1 + round / 5;
        let to_kill = to_isolate + 1;
        // Every second round lets the next of the five nodes recover.
        let to_recover = 1 + (round / 2) % 5;

        if round % 5 == 1 {
            cluster.isolate([to_isolate]);
        }
        if round % 2 == 0 {
            if !cluster.is_running(to_recover) {
                cluster.start(to_recover);
            }
            cluster.heal([to_recover]);
        }
        if round % 5 == 3 {
            cluster.kill(to_kill);
        }
        // The labs also wait for 70% of an election timeout.
        let_run(ELECTION * 7 / 10);
    }
    cluster.network.set(Conditions::default());
    cluster.start_missing();
    cluster.heal(1..=5);
}
