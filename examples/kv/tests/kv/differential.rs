//! Sends the same random requests to kv and to a real etcd, and compares the responses, including
//! the errors and the order of ties. `DIFFERENTIAL_REQUESTS` and `SEED` vary the run.
//!
//! The test starts its own etcd, because it compares revisions and compacts the store.

mod generator;

use std::collections::HashSet;

use serde_json::{Value, json};

use self::generator::Generator;
use crate::client::{Client, decode, items, number, revision, watch_from};
use crate::cluster::{Cluster, FOUNDERS, is_installed, setting, until};
use crate::etcd::Etcd;

/// etcd uses the addresses of a node ID that the cluster does not have.
const ETCD_ID: u16 = 9;
/// The watch events are compared after this many requests.
const EVENT_CHECK_INTERVAL: u64 = 250;

#[test]
fn kv_answers_random_requests_as_etcd_does() {
    if !is_installed("etcd") {
        return;
    }
    // With a long election timeout, a busy machine causes no election, which would fail a request.
    let mut cluster = Cluster::new("--election 3000 --snapshot-after 16");
    cluster.start_nodes(&FOUNDERS);
    let etcd = cluster.client(ETCD_ID);
    let _process = Etcd::start(cluster.folder.path(), etcd.address, cluster.peer_address(ETCD_ID));
    // A read is retried until the node serves it, and changes no revision.
    for client in [etcd, cluster.client(1), cluster.client(2), cluster.client(3)] {
        client.get("ready");
    }

    let seed = setting("SEED").unwrap_or(1);
    let mut generator = Generator::new(seed);
    let requests = setting("DIFFERENTIAL_REQUESTS").unwrap_or(1_500);
    for step in 1..=requests {
        let id = generator.node();
        let (path, request) = generator.request();
        let expected = etcd.call(path, request.clone()).map(normalize);
        let actual = cluster.client(id).call(path, request.clone()).map(normalize);
        assert_eq!(actual, expected, "seed {seed}, step {step}: {path} {request}");
        if let Ok(response) = expected {
            track_revisions(&mut generator, path, &request, &response);
        }

        if step % EVENT_CHECK_INTERVAL == 0 && generator.compacted < generator.revision {
            // A follower that restarts rebuilds its store from a snapshot and the log.
            if !cluster.client(id).is_leader() {
                restart(&mut cluster, id);
            }
            let actual = events(cluster.client(id), &generator);
            let expected = events(etcd, &generator);
            assert_eq!(actual, expected, "step {step}");
        }
    }
    eprintln!("COUNT kv_requests_answered_as_etcd={requests}");
}

/// Tells the generator which revisions the store has after a request that succeeded.
fn track_revisions(generator: &mut Generator, path: &str, request: &Value, response: &Value) {
    generator.revision = generator.revision.max(revision(response));
    if path == "kv/compaction" {
        generator.compacted = request["revision"].as_i64().unwrap();
    }
}

/// Kills a node, starts it again, and waits until it has caught up.
fn restart(cluster: &mut Cluster, id: u16) {
    cluster.kill(&[id]);
    cluster.start_nodes(&[id]);
    until("the node is back", || cluster.client(id).status().is_object());
    cluster.client(id).get("ready");
}

/// Returns the events of all revisions after the compacted one.
fn events(client: Client, state: &Generator) -> Vec<Value> {
    let mut request = watch_from(state.compacted + 1);
    request["create_request"]["prev_kv"] = json!(true);
    let mut watch = client.stream("watch", &[request]).unwrap();
    let mut events: Vec<Value> = Vec::new();
    while events.last().is_none_or(|last| number(&last["kv"]["mod_revision"]) < state.revision) {
        events.extend_from_slice(items(&watch.next().unwrap()["events"]));
    }
    remove_prev_kv_of_second_changes(&mut events);
    events
}

/// Nested transactions can put a key and then delete it in one revision. As the previous value of the
/// deletion, kv reports what was put, and etcd what the key had before the transaction.
fn remove_prev_kv_of_second_changes(events: &mut [Value]) {
    let mut changed = HashSet::new();
    for event in events {
        let change = (decode(&event["kv"]["key"]), number(&event["kv"]["mod_revision"]));
        let is_first = changed.insert(change);
        if !is_first {
            event["prev_kv"] = Value::Null;
        }
    }
}

/// Removes what differs between any two clusters, and sorts what etcd keeps in hash maps.
fn normalize(mut response: Value) -> Value {
    response["header"] = json!({ "revision": response["header"]["revision"] });
    if response["grantedTTL"].is_string() {
        response["TTL"].take();
    }
    for unordered in ["keys", "leases"] {
        if let Some(Value::Array(list)) = response.get_mut(unordered) {
            list.sort_by_key(Value::to_string);
        }
    }
    response
}
