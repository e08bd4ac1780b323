//! What clients see when the leader fails or is restarted.

use serde_json::json;

use crate::client::{DEADLINE_EXCEEDED, UNAVAILABLE, encode, number, put, watch_from};
use crate::cluster::{Cluster, FOUNDERS, others, until};

/// etcd's Go client repeats a write after `DeadlineExceeded`, but not after `Unavailable`.
#[test]
fn only_a_write_that_certainly_failed_gets_a_code_that_clients_retry() {
    let mut cluster = Cluster::start("--election 2000");
    let leader = cluster.leader();
    let client = cluster.client(leader);
    cluster.kill(&others(leader));

    // The leader appends this to its log, where it may be committed later.
    let uncertain = client.call("kv/put", put("appended", "1")).unwrap_err();
    assert_eq!(uncertain.code, UNAVAILABLE);

    until("the leader steps down", || !client.is_leader());
    let certain = client.call("kv/put", put("refused", "1")).unwrap_err();
    assert_eq!(certain.code, DEADLINE_EXCEEDED);

    // With only one other node, the longer log wins the election.
    cluster.start_nodes(&others(leader)[..1]);
    assert!(client.get("appended").is_some());
    assert!(client.get("refused").is_none());
}

#[test]
fn a_call_that_requires_a_leader_is_refused_by_a_node_that_has_none() {
    let mut cluster = Cluster::start("");
    let client = cluster.client(1);
    cluster.kill(&others(1));

    // The status would show that the leader is gone a moment before calls are refused.
    let read = json!({ "key": encode("first"), "serializable": true });
    until("the node has no leader", || {
        let response = client.send("POST /v3/kv/range", "hasleader: true\r\n", &read.to_string());
        response.unwrap().next().is_err()
    });

    let calls = [
        ("kv/range", read),
        ("kv/put", put("key", "1")),
        ("watch", watch_from(0)),
        ("lease/keepalive", json!({ "ID": 1 })),
        ("cluster/member/list", json!({})),
    ];
    // gRPC and the JSON gateway have different names for the header.
    for header in ["hasleader: true\r\n", "Grpc-Metadata-hasleader: true\r\n"] {
        for (path, request) in &calls {
            let response = client.send(&format!("POST /v3/{path}"), header, &request.to_string());
            let failure = response.unwrap().next().expect_err(path);
            assert_eq!(failure.code, UNAVAILABLE, "{path}");
            assert_eq!(failure.message, "etcdserver: no leader", "{path}");
        }
    }
}

#[test]
fn a_restarted_node_does_not_show_an_empty_store() {
    let mut cluster = Cluster::start("");
    cluster.kill(&FOUNDERS);
    cluster.start_nodes(&[1]);
    let client = cluster.client(1);
    until("the node answers", || client.status().is_object());

    // Alone, the node cannot learn how much of its log is committed.
    let read = client.call("kv/range", json!({ "key": encode("first"), "serializable": true }));
    assert_eq!(read.unwrap_err().message, "etcdserver: no leader");
    cluster.start_nodes(&[2]);
    until("it has caught up", || client.has("first"));

    // From then on, a serializable read needs no leader, although the node counts as unhealthy.
    cluster.kill(&[2]);
    assert!(client.has("first"));
    assert_eq!(client.send("GET /health", "", "").unwrap().status, 503);
}

#[test]
fn a_leader_that_is_stopped_hands_over_first() {
    let mut cluster = Cluster::start("--election 3000");
    for _ in 0..3 {
        let leader = cluster.leader();
        let [follower, _] = others(leader).map(|id| cluster.client(id));

        cluster.terminate(leader);

        // Without a handover, the follower would wait for the old leader for three seconds.
        assert_ne!(number(&follower.status()["leader"]), i64::from(leader));

        // The revision makes the key new in each round, so only a node that has caught up has it.
        let revision = follower.put("key", "1");
        let key = format!("after-{revision}");
        follower.put(&key, "1");
        cluster.start_nodes(&[leader]);
        until("the node is back", || cluster.client(leader).has(&key));
    }
}

/// Heartbeats need no disk, so without a check the others would follow such a leader forever.
#[test]
fn another_node_takes_over_when_the_disk_of_the_leader_hangs() {
    let cluster = Cluster::new("").with_faults().found();
    let leader = cluster.leader();
    cluster.hang_disk(leader, true);
    let follower = cluster.client(others(leader)[0]);
    until("another node leads", || {
        follower.put("key", "1");
        cluster.leader() != leader
    });
    cluster.hang_disk(leader, false);
    until("the old leader catches up", || cluster.client(leader).has("key"));
}
