//! Backups, and founding a new cluster from one.

use std::fs;

use serde_json::json;

use crate::client::{Client, RESOURCE_EXHAUSTED, bytes, encode, put, revision};
use crate::cluster::{Cluster, FOUNDERS, until};

/// The number of backups that a node sends at once.
const MAX_BACKUPS: usize = 4;

/// Downloads a backup.
fn backup(client: Client) -> Vec<u8> {
    let mut chunks = client.stream("maintenance/snapshot", &[]).unwrap();
    let mut backup = Vec::new();
    // The end of the stream is an error too.
    while let Ok(chunk) = chunks.next() {
        backup.extend(bytes(&chunk["blob"]));
    }
    backup
}

/// Prepares a cluster that is founded from a backup, without starting a node.
fn restore(backup: &[u8]) -> Cluster {
    let cluster = Cluster::new("--restore backup");
    fs::write(cluster.folder.path().join("backup"), backup).unwrap();
    cluster
}

#[test]
fn a_restored_cluster_has_the_keys_the_history_and_the_leases() {
    let old = Cluster::start("");
    let client = old.client(2);
    let before = client.put("sky", "blue");
    let lease = client.retry("lease/grant", json!({ "TTL": 600 })).unwrap()["ID"].take();
    let mut leased = put("sky", "grey");
    leased["lease"] = lease.clone();
    let last = revision(&client.retry("kv/put", leased).unwrap());

    let mut new = restore(&backup(client));
    new.start_nodes(&FOUNDERS);

    let client = new.client(3);
    assert_eq!(client.get("sky").unwrap(), "grey");
    let past =
        client.retry("kv/range", json!({ "key": encode("sky"), "revision": before })).unwrap();
    assert_eq!(past["kvs"][0]["value"], encode("blue"));
    assert_eq!(revision(&past), last);

    // If an attempt succeeds but times out, the next one fails. The missing key is the proof.
    let _ = client.retry("lease/revoke", json!({ "ID": lease }));
    assert_eq!(client.get("sky"), None);
}

#[test]
fn a_damaged_backup_is_refused_before_anything_is_written() {
    let source = Cluster::start("");
    let whole = backup(source.client(1));
    let mut flipped = whole.clone();
    flipped[20] ^= 1;
    let truncated = &whole[..whole.len() - 1];

    for damaged in [&flipped[..], truncated, &[]] {
        let mut cluster = restore(damaged);
        cluster.start_nodes(&[1]);
        assert_eq!(cluster.wait(1).code(), Some(1));
        assert!(cluster.output(1).contains("damaged or incomplete"));
        assert!(!cluster.data(1).exists());
    }
}

#[test]
fn stalled_backups_are_limited_and_block_no_write() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    // 12 MB are more than the socket buffers hold, so a backup stalls if its client does not read.
    let value = "v".repeat(500_000);
    for key in 0..24 {
        client.put(&key.to_string(), &value);
    }
    let start = || client.stream("maintenance/snapshot", &[]).unwrap();
    let stalled: Vec<_> = (0..MAX_BACKUPS).map(|_| start()).collect();

    client.put("during", "1");
    let failure = start().next().unwrap_err();
    assert_eq!(failure.code, RESOURCE_EXHAUSTED);

    drop(stalled);
    until("another backup is accepted", || start().status == 200);
}
