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

#[test]
fn renewals_do_not_wait_for_the_commit_of_an_expiration() {
    let cluster = Cluster::new("--election 3000").with_faults().found();
    let leader = cluster.leader();
    let client = cluster.client(leader);
    let keep_alive = grant(client, 600);
    let expiring = client.retry("lease/grant", json!({ "TTL": 2 })).unwrap()["ID"].take();

    // The followers still answer heartbeats, but nothing can be committed.
    for follower in others(leader) {
        cluster.hang_disk(follower, true);
    }
    until("the short lease is overdue", || {
        let lease = client.retry("lease/timetolive", json!({ "ID": expiring })).unwrap();
        number(&lease["TTL"]) == -1
    });

    // A renewal that waited for the commit would time out, although not in every attempt.
    for _ in 0..20 {
        pause(50);
        let renewal = client.call("lease/keepalive", keep_alive.clone()).unwrap();
        assert_eq!(number(&renewal["TTL"]), 600);
    }
    // The overdue lease is still in the store, but its expiration may be committed at any time.
    let late_renewal = client.call("lease/keepalive", json!({ "ID": expiring })).unwrap();
    assert_eq!(number(&late_renewal["TTL"]), 0);
}
