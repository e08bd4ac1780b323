//! Nodes that join, leave, or return without their data.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::cluster::{Cluster, FOUNDERS, until, wait_for};
use crate::faults::damage_log;

#[test]
fn a_new_member_votes_only_once_it_has_caught_up() {
    let mut cluster = Cluster::start("");
    cluster.add_member(4, 1);
    for _ in 0..20 {
        cluster.client(1).put("key", "1");
        assert_eq!(cluster.client(1).voters(), [1, 2, 3]);
    }
    let again = json!({ "peerURLs": [format!("http://{}", cluster.peer_address(4))] });
    let failure = cluster.client(2).retry("cluster/member/add", again).unwrap_err();
    assert_eq!(failure.message, "etcdserver: Peer URLs already exists");
    cluster.start_nodes(&[4]);
    until("it votes", || cluster.client(4).voters() == [1, 2, 3, 4]);
    assert!(cluster.client(4).get("first").is_some());
}

#[test]
fn a_wiped_node_is_refused_and_its_replacement_gets_a_new_id() {
    let mut cluster = Cluster::start("");
    cluster.kill(&FOUNDERS);
    fs::remove_dir_all(cluster.data(3)).unwrap();
    cluster.start_nodes(&FOUNDERS);
    assert_eq!(cluster.wait(3).code(), Some(1));
    assert!(cluster.output(3).contains("was wiped"), "{}", cluster.output(3));
    cluster.remove_member(3, 1);
    cluster.join(4, 2);
    until("the replacement votes", || cluster.client(4).voters() == [1, 2, 4]);
}

/// With an empty log, a member could elect the removed node, and a removed node could join again.
#[test]
fn a_node_that_has_lost_its_log_stops_even_if_a_removed_node_would_take_it_back() {
    let mut cluster = Cluster::start("");
    // Damage in the last record could look like a torn write, so more records must follow.
    for _ in 0..10 {
        cluster.client(3).put("old-key", "1");
    }
    cluster.kill(&[3]);
    cluster.remove_member(3, 1);
    cluster.join(4, 1);
    until("the replacement votes", || cluster.client(4).voters() == [1, 2, 4]);
    cluster.client(4).put("new", "1");

    cluster.start_nodes(&[3]);
    cluster.lose_log(2);

    cluster.kill(&[3]);
    damage_log(&cluster.data(3), "old-key");
    cluster.assert_must_be_replaced(3);

    assert!(cluster.client(1).get("new").is_some());
    assert_eq!(cluster.client(1).voters(), [1, 2, 4]);
}

#[test]
fn a_node_of_an_earlier_cluster_with_the_same_addresses_stops_no_member() {
    let mut cluster = Cluster::start("");
    cluster.join(4, 1);
    until("it votes", || cluster.client(4).voters() == [1, 2, 3, 4]);
    // A node that is stopped like this saves what it knows about its peers.
    cluster.terminate(4);
    cluster.kill(&FOUNDERS);
    for id in FOUNDERS {
        fs::remove_dir_all(cluster.data(id)).unwrap();
    }
    let mut cluster = cluster.found();
    cluster.client(1).put("new", "1");

    cluster.start_nodes(&[4]);
    wait_until_refused(&mut cluster, 4, &FOUNDERS);

    assert_all_have(&mut cluster, &FOUNDERS, "new");
    cluster.kill(&FOUNDERS);
    cluster.start_nodes(&FOUNDERS);
    assert_all_have(&mut cluster, &FOUNDERS, "new");
}

#[test]
fn a_start_on_the_wrong_folders_does_no_harm_to_the_right_ones() {
    let mut cluster = Cluster::start("");
    cluster.client(1).put("precious", "1");
    // As after a typo in `--data`, all nodes start on empty folders and found another cluster.
    for id in FOUNDERS {
        cluster.terminate(id);
        fs::rename(cluster.data(id), cluster.data(id).with_extension("right")).unwrap();
    }
    let mut cluster = cluster.found();

    return_to_right_folders(&mut cluster, &[1, 2]);
    wait_until_refused(&mut cluster, 3, &[1, 2]);
    assert_all_have(&mut cluster, &[1, 2], "precious");

    return_to_right_folders(&mut cluster, &[3]);
    assert_all_have(&mut cluster, &FOUNDERS, "precious");
}

#[test]
fn a_removal_that_would_leave_no_quorum_is_refused() {
    let mut cluster = Cluster::start("");
    cluster.kill(&[3]);
    cluster.client(1).put("before", "1");

    let failure = wait_for("a leader answers", || {
        let result = cluster.client(1).call("cluster/member/remove", json!({ "ID": 2 }));
        Some(result.unwrap_err()).filter(|failure| failure.message != "etcdserver: no leader")
    });

    assert_eq!(failure.message, "etcdserver: unhealthy cluster");
    cluster.client(1).put("after", "1");
    assert_eq!(cluster.client(1).voters(), [1, 2, 3]);
    // Removing the node that is down is safe.
    cluster.remove_member(3, 1);
    until("it is gone", || cluster.client(1).voters() == [1, 2]);
}

#[test]
fn a_node_whose_disk_is_full_says_so_and_recovers_later() {
    let mut cluster = Cluster::start("");
    // A limit on the size of its files has the same effect as a full disk.
    let limit = ["--pid", &cluster.pid(1).to_string(), "--fsize=8192"];
    let status = Command::new("prlimit").args(limit).status().unwrap();
    assert!(status.success());

    until("the node exits", || {
        cluster.client(2).put("key", &"v".repeat(10_000));
        cluster.has_exited(1)
    });
    assert_eq!(cluster.wait(1).code(), Some(1));
    assert!(cluster.output(1).contains("File too large"), "{}", cluster.output(1));
    cluster.start_nodes(&[1]);
    until("it has caught up", || cluster.client(1).has("key"));
}

/// Stops the nodes, and then starts them on the folders that were renamed to `ID.right`.
fn return_to_right_folders(cluster: &mut Cluster, ids: &[u16]) {
    cluster.kill(ids);
    for id in ids {
        fs::remove_dir_all(cluster.data(*id)).unwrap();
        fs::rename(cluster.data(*id).with_extension("right"), cluster.data(*id)).unwrap();
    }
    cluster.start_nodes(ids);
}

/// Waits until a node of another cluster has been refused, or one of the members has exited.
fn wait_until_refused(cluster: &mut Cluster, outsider: u16, members: &[u16]) {
    until("the node is refused", || {
        cluster.output(outsider).contains("belongs to another cluster")
            || members.iter().any(|id| cluster.has_exited(*id))
    });
}

/// Asserts that the nodes are running, and that a linearizable read at each finds the key.
fn assert_all_have(cluster: &mut Cluster, ids: &[u16], key: &str) {
    for id in ids {
        until("the node serves", || {
            for id in ids {
                assert!(!cluster.has_exited(*id), "node {id} has exited");
            }
            cluster.client(*id).has(key)
        });
        assert!(cluster.client(*id).get(key).is_some());
    }
}
