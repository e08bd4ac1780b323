//! Backups, and founding a new cluster from one.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use crate::client::{Client, RESOURCE_EXHAUSTED, bytes, encode, put, revision};
use crate::cluster::{Cluster, FOUNDERS, PROGRAM, until};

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

/// What `kv export` has produced.
struct Export {
    /// The term and the index of the last entry.
    position: (u64, u64),
    backup: Vec<u8>,
}

/// Exports a node's folder into the file `ID.backup`, or returns the error message.
fn export(cluster: &Cluster, id: u16) -> Result<Export, String> {
    let file = cluster.data(id).with_extension("backup");
    let mut command = Command::new(PROGRAM);
    let output = command.args(["export", "--data"]).arg(cluster.data(id)).arg(&file).output();
    let output = output.unwrap();
    if !output.status.success() {
        return Err(String::from_utf8(output.stderr).unwrap());
    }
    // It prints "Exported term 2, index 7, revision 5".
    let line = String::from_utf8(output.stdout).unwrap();
    let numbers: Vec<u64> = line.split([' ', ',']).filter_map(|word| word.parse().ok()).collect();
    Ok(Export { position: (numbers[0], numbers[1]), backup: fs::read(file).unwrap() })
}

/// Reads all files in a folder and its subfolders.
fn read_files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(read_files(&path));
        } else {
            files.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    files
}

#[test]
fn a_cluster_that_has_lost_its_quorum_is_restored_from_the_last_folder() {
    let mut old = Cluster::start("--snapshot-after 4");
    // Without node 3, no write is acknowledged before it is in the log of node 2.
    old.kill(&[3]);
    // These keys are enough for several snapshots, and the last key is in the log after them.
    let keys: Vec<_> = (0..40).map(|number| format!("key-{number}")).collect();
    let value = "v".repeat(500);
    for key in &keys {
        old.client(1).put(key, &value);
    }
    old.client(1).put("last", "1");
    old.kill(&[1, 2]);
    let outdated = export(&old, 3).unwrap();
    fs::remove_dir_all(old.data(1)).unwrap();
    fs::remove_dir_all(old.data(3)).unwrap();

    let newest = export(&old, 2).unwrap();
    let mut new = restore(&newest.backup);
    new.start_nodes(&FOUNDERS);

    assert!(newest.position > outdated.position);
    for key in &keys {
        assert_eq!(new.client(3).get(key).as_ref(), Some(&value), "{key}");
    }
    assert!(new.client(3).get("first").is_some());
    assert!(new.client(3).get("last").is_some());
    new.client(1).put("after", "1");
}

#[test]
fn an_export_changes_no_file_and_refuses_a_folder_that_is_in_use() {
    let mut cluster = Cluster::start("");
    let refusal = export(&cluster, 1).err().unwrap();
    assert!(refusal.contains("in use"), "{refusal}");

    cluster.kill(&[1]);
    // Opening the log in place would erase this torn write.
    let mut before = read_files(&cluster.data(1));
    let is_segment = |path: &Path| path.extension().is_some_and(|extension| extension == "wal");
    let (path, bytes) = before.iter_mut().rfind(|(path, _)| is_segment(path)).unwrap();
    *bytes.last_mut().unwrap() = 1;
    fs::write(path, bytes).unwrap();

    export(&cluster, 1).unwrap();
    assert!(read_files(&cluster.data(1)) == before, "the folder has changed");

    let refusal = export(&cluster, 1).err().unwrap();
    assert!(refusal.contains("File exists"), "{refusal}");
    let refusal = export(&cluster, 9).err().unwrap();
    assert!(refusal.contains("no node"), "{refusal}");
    assert!(!cluster.data(9).exists());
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
