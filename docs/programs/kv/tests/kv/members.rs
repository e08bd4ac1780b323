//! Nodes that join, leave, or return without their data.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::cluster::{Cluster, FOUNDERS, until};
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

#[test]
fn a_node_whose_log_is_damaged_or_missing_repairs_itself() {
    let mut cluster = Cluster::start("");

    write_and_kill(&mut cluster, 1, "key-1");
    damage_log(&cluster.data(1), "key-1");
    restart_and_wait_for_repair(&mut cluster, 1, "key-1");
    assert!(cluster.data(1).join("log.damaged").exists());

    write_and_kill(&mut cluster, 2, "key-2");
    fs::remove_dir_all(cluster.data(2).join("log")).unwrap();
    restart_and_wait_for_repair(&mut cluster, 2, "key-2");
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

/// Writes a key at a node, and then kills the node.
fn write_and_kill(cluster: &mut Cluster, id: u16, key: &str) {
    // Damage in the last record could look like a torn write, so more records must follow.
    for _ in 0..10 {
        cluster.client(id).put(key, "1");
    }
    cluster.kill(&[id]);
}

/// Starts a node, and waits until it has the key and all nodes count it as a voter.
fn restart_and_wait_for_repair(cluster: &mut Cluster, id: u16, key: &str) {
    cluster.start_nodes(&[id]);
    until("it has its data again", || cluster.client(id).has(key));
    until("it votes again", || {
        FOUNDERS.iter().all(|founder| cluster.client(*founder).voters() == [1, 2, 3])
    });
}
