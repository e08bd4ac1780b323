//! Leases end when they should, and no earlier.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::client::{Client, encode, number};
use crate::cluster::{Cluster, others, pause, until};
use crate::faults::Link;

/// Grants a lease, attaches the key `leased` to it, and returns the request that renews it.
fn grant(client: Client, ttl: u64) -> Value {
    let id = client.retry("lease/grant", json!({ "TTL": ttl })).unwrap()["ID"].take();
    client.retry("kv/put", json!({ "key": encode("leased"), "lease": id })).unwrap();
    json!({ "ID": id })
}

#[test]
fn a_new_leader_honors_the_last_renewal_and_then_expires_the_lease() {
    const TTL: Duration = Duration::from_secs(6);

    let mut cluster = Cluster::start("");
    let leader = cluster.leader();
    let client = cluster.client(others(leader)[0]);
    let keep_alive = grant(client, TTL.as_secs());

    // The renewal is not in the log, so the new leader cannot know about it. If it counted from the
    // grant, the lease would end too early by the length of this pause.
    pause(2_000);
    let renewed = Instant::now();
    let renewal = client.retry("lease/keepalive", keep_alive.clone()).unwrap();
    assert_eq!(number(&renewal["TTL"]), TTL.as_secs().cast_signed());
    cluster.kill(&[leader]);

    until("the key is deleted", || client.get("leased").is_none());
    assert!(renewed.elapsed() >= TTL);
    let late_renewal = client.retry("lease/keepalive", keep_alive).unwrap();
    assert_eq!(number(&late_renewal["TTL"]), 0);
}

/// For a moment the node still believes that it leads, while the others may elect a new leader.
#[test]
fn a_partitioned_leader_renews_no_lease() {
    let cluster = Cluster::new("--election 2000").with_faults().found();
    let leader = cluster.leader();
    let keep_alive = grant(cluster.client(leader), 600);

    cluster.network().impair(leader, Link::Isolated);
    let failure = cluster.client(leader).call("lease/keepalive", keep_alive).unwrap_err();

    assert_eq!(failure.message, "etcdserver: no leader");
}
