//! Leases end when they should, and no earlier.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::client::{Client, encode, number};
use crate::cluster::{Cluster, others, pause, until};
use crate::faults::Link;

/// Grants a lease and attaches the key `leased` to it.
fn grant(client: Client, ttl: u64) -> Value {
    let id = client.retry("lease/grant", json!({ "TTL": ttl })).unwrap()["ID"].take();
    client.retry("kv/put", json!({ "key": encode("leased"), "lease": id })).unwrap();
    json!({ "ID": id })
}

#[test]
fn a_new_leader_honors_the_last_renewal_and_then_expires_the_lease() {
    let mut cluster = Cluster::start("");
    let leader = cluster.leader();
    let client = cluster.client(others(leader)[0]);
    let lease = grant(client, 6);
    // The renewal is not in the log, so the new leader cannot know about it.
    pause(2_000);
    let renewed = Instant::now();
    assert_eq!(number(&client.retry("lease/keepalive", lease.clone()).unwrap()["TTL"]), 6);
    cluster.kill(&[leader]);
    until("the key is deleted", || client.get("leased").is_none());
    assert!(renewed.elapsed() >= Duration::from_secs(6));
    assert_eq!(number(&client.retry("lease/keepalive", lease).unwrap()["TTL"]), 0);
}

/// For a moment the node still believes that it leads, while the others may elect a new leader.
#[test]
fn a_partitioned_leader_renews_no_lease() {
    let cluster = Cluster::new("--election 2000").with_faults().found();
    let leader = cluster.leader();
    let lease = grant(cluster.client(leader), 600);
    cluster.network().impair(leader, Link::Isolated);
    let failure = cluster.client(leader).call("lease/keepalive", lease).unwrap_err();
    assert_eq!(failure.message, "etcdserver: no leader");
}
