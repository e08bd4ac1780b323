//! A node stays small and responsive, whatever its clients do.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::client::{encode, number, put, watch_from};
use crate::cluster::{Cluster, FOUNDERS, memory, until};

const MIB: usize = 1 << 20;

#[test]
fn idle_and_slow_connections_lock_no_client_out() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    let limit = ["--pid", &cluster.pid(1).to_string(), "--nofile=1024"];
    assert!(Command::new("prlimit").args(limit).status().unwrap().success());
    let mut watch = client.stream("watch", &[watch_from(0)]).unwrap();
    watch.next().unwrap();
    let beginnings =
        ["", "POST /v3/kv/put HT", "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 9\r\n\r\n{"];
    let beginnings = beginnings.iter().cycle().take(2_000);
    let slow: Vec<_> =
        beginnings.map_while(|text| send_start(client.address, text.as_bytes())).collect();
    assert!(slow.len() > 900, "this process could open only {} connections", slow.len());
    client.put("key", "1");
    // The watch has the oldest connection, but it is in use.
    assert_eq!(watch.next().unwrap()["events"][0]["kv"]["key"], encode("key"));
}

#[test]
fn an_endless_body_is_cut_off() {
    let cluster = Cluster::start("");
    let head = b"POST /v3/kv/put HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    let mut socket = send_start(cluster.client(1).address, head).unwrap();
    let chunk = format!("10000\r\n{}\r\n", " ".repeat(1 << 16));
    assert!((0..1024).any(|_| socket.write_all(chunk.as_bytes()).is_err()), "it accepted 64 MiB");
}

#[test]
fn unfinished_bodies_share_one_memory_budget() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    let head = "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 3000000\r\n\r\n";
    let unfinished = format!("{head}{}", " ".repeat(2 * MIB));
    let sockets: Vec<_> =
        (0..200).map(|_| send_start(client.address, unfinished.as_bytes())).collect();
    let used = memory(cluster.pid(1));
    assert!(used < 300.0, "{used} MiB for bodies of 400 MiB");
    drop(sockets);
    until("the memory is free again", || client.call("kv/put", put("key", "1")).is_ok());
}

#[test]
fn unfinished_logins_do_not_use_up_the_budget_of_writes() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    let head = "POST /v3/auth/authenticate HTTP/1.1\r\nContent-Length: 3000000\r\n\r\n";
    let unfinished = format!("{head}{}", " ".repeat(MIB));
    let _sockets: Vec<_> =
        (0..140).map(|_| send_start(client.address, unfinished.as_bytes())).collect();
    until("a put is not refused for lack of memory", || {
        let result = client.call("kv/put", put("key", &"v".repeat(MIB)));
        assert!(!result.as_ref().is_err_and(|failure| failure.message.contains("too many")));
        result.is_ok()
    });
}

/// At 50 levels, a request can be decoded but the command around it cannot.
#[test]
fn deeply_nested_transactions_are_refused() {
    let cluster = Cluster::start("");
    let nested = |depth| {
        (0..depth).fold(json!({}), |inner, _| json!({ "success": [{ "request_txn": inner }] }))
    };
    cluster.client(1).retry("kv/txn", nested(16)).unwrap();
    let failure = cluster.client(1).retry("kv/txn", nested(17)).unwrap_err();
    assert_eq!(failure.message, "etcdserver: too many operations in txn request");
}

#[test]
fn a_transaction_cannot_make_every_node_build_a_huge_response() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    for batch in 0..10 {
        let put = |key| json!({ "request_put": put(&format!("{batch}/{key}"), "1") });
        let puts: Vec<_> = (0..125).map(put).collect();
        client.retry("kv/txn", json!({ "success": puts })).unwrap();
    }
    let everything = json!({ "key": encode("\0"), "range_end": encode("\0"), "count_only": true });
    let square = |side| {
        let ranges = vec![json!({ "request_range": everything }); side];
        json!({ "success": vec![json!({ "request_txn": { "success": ranges } }); side] })
    };
    let failure = client.retry("kv/txn", square(40)).unwrap_err();
    assert_eq!(failure.message, "etcdserver: too many operations in txn request");
    let failure = client.retry("kv/txn", square(30)).unwrap_err();
    assert_eq!(failure.message, "etcdserver: request is too large");
}

#[test]
fn a_call_without_a_token_may_have_only_a_small_body() {
    let cluster = Cluster::start("");
    let login = json!({ "name": "ada", "password": "x".repeat(8 << 10) });
    let failure = cluster.client(1).retry("auth/authenticate", login).unwrap_err();
    assert_eq!(failure.message, "etcdserver: request is too large");
}

#[test]
fn a_full_store_refuses_puts_until_keys_are_deleted() {
    let cluster = Cluster::start("--quota 1");
    let client = cluster.client(1);
    client.put("large", &"v".repeat(MIB));
    let failure = client.retry("kv/put", put("more", "1")).unwrap_err();
    assert_eq!(failure.message, "etcdserver: mvcc: database space exceeded");
    client.retry("kv/deleterange", json!({ "key": encode("large") })).unwrap();
    client.put("more", "1");
}

#[test]
fn a_history_that_grows_too_large_is_compacted_automatically() {
    let mut cluster = Cluster::start("");
    // A put that keeps the value is a short command, but adds a large change to the history.
    let client = cluster.client(1);
    client.put("key", &"v".repeat(MIB));
    for _ in 0..150 {
        client.retry("kv/put", json!({ "key": encode("key"), "ignore_value": true })).unwrap();
    }
    assert!(number(&client.status()["dbSize"]) < 70 << 20);
    let failure =
        client.retry("kv/range", json!({ "key": encode("key"), "revision": 5 })).unwrap_err();
    assert_eq!(failure.message, "etcdserver: mvcc: required revision has been compacted");
    cluster.kill(&FOUNDERS);
    cluster.start_nodes(&FOUNDERS);
    assert_eq!(client.get("key").unwrap().len(), MIB);
}

#[test]
fn random_bytes_on_either_port_do_no_harm() {
    let mut cluster = Cluster::start("");
    let mut rng = fastrand::Rng::with_seed(5);
    let prefixes =
        ["", "POST /v3/kv/put HTTP/1.1\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "raftwire"];
    for prefix in prefixes.iter().cycle().take(200) {
        for address in [cluster.client(1).address, cluster.peer_address(1)] {
            let mut noise = prefix.as_bytes().to_vec();
            noise.extend((0..rng.usize(..3_000)).map(|_| rng.u8(..)));
            send_start(address, &noise).unwrap();
        }
    }
    cluster.client(1).put("after", "1");
    cluster.terminate(1);
    assert!(!cluster.output(1).contains("panicked"), "{}", cluster.output(1));
}

/// Sends the beginning of a request. The node may already have closed the connection.
fn send_start(address: SocketAddr, bytes: &[u8]) -> Option<TcpStream> {
    let mut socket = TcpStream::connect(address).ok()?;
    socket.set_write_timeout(Some(Duration::from_secs(10))).ok()?;
    let _ = socket.write_all(bytes);
    Some(socket)
}
