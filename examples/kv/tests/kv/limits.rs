//! A node stays small and responsive, whatever its clients do.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::client::{encode, number, put, watch_from};
use crate::cluster::{Cluster, FOUNDERS, memory, signal, until, wait_for};

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

#[test]
fn idle_and_slow_connections_lock_no_client_out() {
    // About twice as many connections as the node will have file descriptors.
    const WANTED_CONNECTIONS: usize = 2_000;
    // The test needs clearly more than the 800 connections that a node keeps open.
    const MIN_CONNECTIONS: usize = 900;
    // File descriptors that this process needs for other things, if its hard limit is low.
    const SPARE_FILES: usize = 100;

    // The usual soft limit of 1,024 is too low for this test and those that run at the same time.
    let own_limit = rlimit::increase_nofile_limit(1 << 16).unwrap() as usize;
    let connections = WANTED_CONNECTIONS.min(own_limit.saturating_sub(SPARE_FILES));

    let cluster = Cluster::start("");
    let client = cluster.client(1);
    let node_limit = ["--pid", &cluster.pid(1).to_string(), "--nofile=1024"];
    let status = Command::new("prlimit").args(node_limit).status().unwrap();
    assert!(status.success());
    let mut watch = client.stream("watch", &[watch_from(0)]).unwrap();
    watch.next().unwrap();

    // A connection stalls before its request, in the request line, or in the body.
    let beginnings =
        ["", "POST /v3/kv/put HT", "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 9\r\n\r\n{"];
    let mut slow = Vec::new();
    for beginning in beginnings.iter().cycle().take(connections) {
        let Some(socket) = send_start(client.address, beginning.as_bytes()) else { break };
        slow.push(socket);
    }
    let opened = slow.len();
    assert!(opened > MIN_CONNECTIONS, "this process could open only {opened} connections");

    client.put("key", "1");

    // The watch has the oldest connection, but it is in use, so the node has kept it open.
    let response = watch.next().unwrap();
    assert_eq!(response["events"][0]["kv"]["key"], encode("key"));
}

#[test]
fn an_endless_body_is_cut_off() {
    const CHUNK_BYTES: usize = 64 * KIB;
    // Far more than the largest body and the socket's buffers together.
    const TOTAL_BYTES: usize = 64 * MIB;

    let cluster = Cluster::start("");
    let head = b"POST /v3/kv/put HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    let mut socket = send_start(cluster.client(1).address, head).unwrap();
    // A chunk starts with its length in hexadecimal.
    let chunk = format!("{CHUNK_BYTES:x}\r\n{}\r\n", " ".repeat(CHUNK_BYTES));

    for _ in 0..TOTAL_BYTES / CHUNK_BYTES {
        let result = socket.write_all(chunk.as_bytes());
        if result.is_err() {
            return;
        }
    }
    panic!("it accepted {} MiB", TOTAL_BYTES / MIB);
}

#[test]
fn unfinished_bodies_share_one_memory_budget() {
    // The budget is 128 MiB. This leaves a margin for the rest of the node.
    const MAX_MEMORY_MIB: f64 = 300.0;

    let cluster = Cluster::start("");
    let client = cluster.client(1);

    let request = unfinished_request("kv/put", 2 * MIB);
    let sockets = send_on_many_connections(client.address, &request, 200);

    let used = memory(cluster.pid(1));
    assert!(used < MAX_MEMORY_MIB, "{used} MiB for bodies of 400 MiB");

    drop(sockets);
    until("the memory is free again", || client.call("kv/put", put("key", "1")).is_ok());
}

#[test]
fn unfinished_logins_do_not_use_up_the_budget_of_writes() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    // 140 MiB of logins would exhaust the 128 MiB for writes, if they shared that budget.
    let login = unfinished_request("auth/authenticate", MIB);
    let _sockets = send_on_many_connections(client.address, &login, 140);

    // Other failures, such as having no leader yet, say nothing about the budget and are retried.
    let result = wait_for("a put is accepted or refused for lack of memory", || {
        match client.call("kv/put", put("key", &"v".repeat(MIB))) {
            Ok(response) => Some(Ok(response)),
            Err(failure) if failure.message.contains("too many") => Some(Err(failure)),
            Err(_) => None,
        }
    });

    assert!(result.is_ok(), "the put was refused for lack of memory: {result:?}");
}

/// At 50 levels, a request can be decoded but the command around it cannot, which would stop every
/// node. kv stays well clear of that by allowing only 16 levels, and this tests that boundary.
#[test]
fn deeply_nested_transactions_are_refused() {
    const MAX_DEPTH: usize = 16;

    let cluster = Cluster::start("");
    let client = cluster.client(1);

    client.retry("kv/txn", nested_transaction(MAX_DEPTH)).unwrap();

    let failure = client.retry("kv/txn", nested_transaction(MAX_DEPTH + 1)).unwrap_err();
    assert_eq!(failure.message, "etcdserver: too many operations in txn request");
}

#[test]
fn a_transaction_cannot_make_every_node_build_a_huge_response() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    // Writing 1,250 keys takes several transactions, because a list has at most 128 operations.
    for batch in 0..10 {
        let put_operation = |key| json!({ "request_put": put(&format!("{batch}/{key}"), "1") });
        let puts: Vec<_> = (0..125).map(put_operation).collect();
        client.retry("kv/txn", json!({ "success": puts })).unwrap();
    }

    // 1,600 ranges exceed the limit of 1,024 operations in all nested transactions together.
    let failure = client.retry("kv/txn", square_of_ranges(40)).unwrap_err();
    assert_eq!(failure.message, "etcdserver: too many operations in txn request");

    // 900 ranges are allowed, but with 1,250 keys each they exceed the limit of a million keys.
    let failure = client.retry("kv/txn", square_of_ranges(30)).unwrap_err();
    assert_eq!(failure.message, "etcdserver: request is too large");
}

#[test]
fn a_call_without_a_token_may_have_only_a_small_body() {
    let cluster = Cluster::start("");
    // The limit for such calls is 4 KiB.
    let login = json!({ "name": "ada", "password": "x".repeat(8 * KIB) });

    let failure = cluster.client(1).retry("auth/authenticate", login).unwrap_err();

    assert_eq!(failure.message, "etcdserver: request is too large");
}

#[test]
fn a_full_store_refuses_puts_until_keys_are_deleted() {
    // The quota is in MiB, so one value fills the store.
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
    // The history may take 64 MiB. This leaves a margin for the live data.
    const MAX_STORE_BYTES: i64 = 70 << 20;
    // Each change is 1 MiB, so together they are more than twice the limit.
    const CHANGES: usize = 150;

    let mut cluster = Cluster::start("");
    let client = cluster.client(1);
    client.put("key", &"v".repeat(MIB));

    // A put that keeps the value is a short command, but adds a large change to the history.
    for _ in 0..CHANGES {
        client.retry("kv/put", json!({ "key": encode("key"), "ignore_value": true })).unwrap();
    }

    assert!(number(&client.status()["dbSize"]) < MAX_STORE_BYTES);
    let read_early_revision = json!({ "key": encode("key"), "revision": 5 });
    let failure = client.retry("kv/range", read_early_revision).unwrap_err();
    assert_eq!(failure.message, "etcdserver: mvcc: required revision has been compacted");

    // The current value survives both the compaction and a restart.
    cluster.kill(&FOUNDERS);
    cluster.start_nodes(&FOUNDERS);
    assert_eq!(client.get("key").unwrap().len(), MIB);
}

#[test]
fn random_bytes_on_either_port_do_no_harm() {
    const ROUNDS: usize = 200;
    const MAX_NOISE_BYTES: usize = 3_000;

    let mut cluster = Cluster::start("");
    let mut rng = fastrand::Rng::with_seed(5);
    // A valid start of HTTP/1.1, HTTP/2 or the protocol between nodes gets further into a parser.
    let prefixes =
        ["", "POST /v3/kv/put HTTP/1.1\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "raftwire"];

    for prefix in prefixes.iter().cycle().take(ROUNDS) {
        for address in [cluster.client(1).address, cluster.peer_address(1)] {
            let mut noise = prefix.as_bytes().to_vec();
            let length = rng.usize(..MAX_NOISE_BYTES);
            for _ in 0..length {
                noise.push(rng.u8(..));
            }
            send_start(address, &noise).unwrap();
        }
    }

    cluster.client(1).put("after", "1");
    cluster.terminate(1);
    assert!(!cluster.output(1).contains("panicked"), "{}", cluster.output(1));
}

#[test]
fn an_unfinished_tls_handshake_does_not_delay_shutdown() {
    const GRACE_PERIOD: Duration = Duration::from_secs(6);

    let mut cluster = Cluster::new("--client-tls-cert server.pem --client-tls-key server.key");
    cluster.issue_certificates(["server".to_owned()]);
    cluster.start_nodes(&[1]);
    let client = cluster.client(1);
    let fail_handshake = || -> io::Result<usize> {
        let mut socket = TcpStream::connect(client.address)?;
        socket.set_read_timeout(Some(client.timeout))?;
        socket.write_all(b"This is not TLS.")?;
        socket.read(&mut [0])
    };
    until("the node answers", || fail_handshake().is_ok());
    let mut silent = TcpStream::connect(client.address).unwrap();
    silent.set_read_timeout(Some(client.timeout)).unwrap();
    // Connections are accepted in order, so after this the node has accepted the silent one.
    until("the node answers again", || fail_handshake().is_ok());

    let start = Instant::now();
    signal(cluster.pid(1), "-TERM");

    // This does not time the exit of the process, which also depends on the disk.
    assert_eq!(silent.read(&mut [0]).unwrap(), 0);
    assert!(start.elapsed() < GRACE_PERIOD, "the connection lasted for the whole grace period");
    assert!(cluster.wait(1).success());
}

/// Returns a transaction with `depth` levels of transactions inside it.
fn nested_transaction(depth: usize) -> Value {
    let mut transaction = json!({});
    for _ in 0..depth {
        transaction = json!({ "success": [{ "request_txn": transaction }] });
    }
    transaction
}

/// Returns a transaction of `side` nested transactions, each of which counts all keys `side` times.
fn square_of_ranges(side: usize) -> Value {
    let all_keys = json!({ "key": encode("\0"), "range_end": encode("\0"), "count_only": true });
    let ranges = vec![json!({ "request_range": all_keys }); side];
    let transactions = vec![json!({ "request_txn": { "success": ranges } }); side];
    json!({ "success": transactions })
}

/// Returns a request that announces a body just under the limit of 3 MiB, but has only part of it.
fn unfinished_request(path: &str, body_bytes: usize) -> String {
    let body = " ".repeat(body_bytes);
    format!("POST /v3/{path} HTTP/1.1\r\nContent-Length: 3000000\r\n\r\n{body}")
}

/// Sends the same text on `count` connections, and returns those that could be opened.
fn send_on_many_connections(address: SocketAddr, text: &str, count: usize) -> Vec<TcpStream> {
    let mut sockets = Vec::new();
    for _ in 0..count {
        let socket = send_start(address, text.as_bytes());
        sockets.extend(socket);
    }
    sockets
}

/// Sends the beginning of a request. The node may already have closed the connection.
fn send_start(address: SocketAddr, bytes: &[u8]) -> Option<TcpStream> {
    let mut socket = TcpStream::connect(address).ok()?;
    socket.set_write_timeout(Some(Duration::from_secs(10))).ok()?;
    let _ = socket.write_all(bytes);
    Some(socket)
}
