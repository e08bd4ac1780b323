//! What stays small and quick, however much is asked, by however many, and however slowly. Linux tells memory.

use std::convert::Infallible;
use std::fs;
use std::future::pending;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, Bytes};
use futures_util::stream;
use shutdown::Shutdown;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::mpsc::channel;
use tokio::time;

use crate::cluster::{Cluster, ask, until};
use crate::server::serve;

pub(crate) const MIB: usize = 1 << 20;

/// In MiB.
pub(crate) fn memory(cluster: &Cluster, node: usize) -> usize {
    let pid = cluster.nodes[node].as_ref().unwrap().id();
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() / 1024
}

pub(crate) fn size(folder: &Path) -> usize {
    let files = fs::read_dir(folder).unwrap().flatten().map(|file| file.path());
    files
        .map(|it| {
            if it.is_dir() { size(&it) } else { fs::metadata(it).map_or(0, |it| it.len() as usize) }
        })
        .sum()
}

/// Begins a request and says no more. It may be cut off already.
fn begin(node: SocketAddr, head: &str, body: &[u8]) -> Option<TcpStream> {
    let mut socket = TcpStream::connect(node).ok()?;
    socket.set_write_timeout(Some(Duration::from_secs(1))).ok()?;
    let _ = socket.write_all(head.as_bytes()).and_then(|()| socket.write_all(body));
    Some(socket)
}

#[test]
fn thousands_of_slow_connections_hold_nobody_up() {
    let cluster = Cluster::start();
    let leader = cluster.leader();
    let node = cluster.http[leader];
    let value = vec![b'v'; MIB];
    let head = |line: &str, length| {
        format!("{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n")
    };
    let slow = (0..4_200).map_while(|at| match at % 12 {
        0 => begin(node, "", b""),
        1 => begin(node, "GET /status HT", b""),
        2 => begin(node, &head("PUT /kv/slow", MIB), &value[1..]),
        _ => begin(node, &head("POST /members", 100), b"{\"id\": 4"),
    });
    let slow: Vec<_> = slow.collect(); // as many as this process may have
    assert!(slow.len() > 900, "only {} connections", slow.len());
    // The node may still be accepting them. While its backlog is full, the kernel drops a new
    // connection's first packet and the client waits a second, which is not what this test is about.
    cluster.ask(leader, "GET /status", "");
    let member = format!("{{\"id\": 1, \"raft\": \"{}\"}}", cluster.raft[0]);
    for (line, body, wanted) in [
        ("PUT /kv/among", &b"1"[..], 204),
        ("GET /kv/among", b"", 200),
        ("PUT /kv/big", &value, 204),
        ("POST /members", member.as_bytes(), 204),
    ]
    .repeat(10)
    {
        let start = Instant::now();
        assert_eq!(ask(node, line, body).0, wanted, "{line}");
        assert!(start.elapsed() < Duration::from_secs(2), "{line} took {:?}", start.elapsed());
    }
}

#[test]
fn a_body_that_never_ends_is_cut_off() {
    let cluster = Cluster::start();
    let head = "PUT /kv/x HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n";
    let mut socket = begin(cluster.http[0], head, b"").unwrap();
    let chunk = [b"10000\r\n", &vec![b'v'; 1 << 16][..], b"\r\n"].concat();
    let taken = (0..1024).take_while(|_| socket.write_all(&chunk).is_ok()).count();
    assert!(taken < 1024, "64 MiB were taken");
    assert_eq!(cluster.ask(0, "GET /kv/x", "").0, 404);
}

/// The clock goes on as soon as everybody waits.
#[tokio::test(start_paused = true)]
async fn every_request_has_its_end() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = Router::new().fallback(|_: Bytes| pending::<()>());
    tokio::spawn(async move { serve(listener, channel(1).1, router, &Shutdown::new()).await });
    for begun in [
        "",
        "POST /members HTT",
        "POST /members HTTP/1.1\r\nHost: kv\r\nContent-Length: 9\r\n\r\nslow",
        "POST /members HTTP/1.1\r\nHost: kv\r\nTransfer-Encoding: chunked\r\n\r\n9\r\nslow",
        "GET /never HTTP/1.1\r\nHost: kv\r\n\r\n",
    ] {
        let mut client = tokio::net::TcpStream::connect(address).await.unwrap();
        client.write_all(begun.as_bytes()).await.unwrap();
        let mut answer = Vec::new();
        let ended = time::timeout(Duration::from_secs(130), client.read_to_end(&mut answer)).await;
        assert!(ended.is_ok(), "it goes on for ever: {begun}");
    }
}

/// It takes a MiB every ten seconds, and five minutes for all.
#[tokio::test(start_paused = true)]
async fn a_long_answer_ends_when_its_client_has_it() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let pieces = || (0..32).map(|_| Ok::<_, Infallible>(Bytes::from(vec![b'v'; MIB])));
    let router =
        Router::new().fallback(move || async move { Body::from_stream(stream::iter(pieces())) });
    tokio::spawn(async move { serve(listener, channel(1).1, router, &Shutdown::new()).await });
    client.write_all(b"GET /backup HTTP/1.0\r\n\r\n").await.unwrap();
    let (mut read, mut piece) = (0, vec![0; MIB]);
    while let Ok(bytes @ 1..) = client.read(&mut piece).await {
        read += bytes;
        if read % MIB < bytes {
            time::advance(Duration::from_secs(10)).await;
        }
    }
    assert!(read > 32 * MIB, "it was cut off after {read} bytes");
}

/// A proxy keeps its connections. One that ended while a request is on its way would cost that request.
#[tokio::test(start_paused = true)]
async fn a_connection_that_is_used_does_not_end() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let router = Router::new().fallback(|| async {});
    tokio::spawn(async move { serve(listener, channel(1).1, router, &Shutdown::new()).await });
    for _ in 0..10 {
        client.write_all(b"GET / HTTP/1.1\r\nHost: kv\r\n\r\n").await.unwrap();
        assert!(client.read(&mut [0; 1000]).await.unwrap() > 0, "it has ended");
        time::advance(Duration::from_secs(40)).await;
    }
}

/// From the beginning, and behind what looks like one.
#[test]
fn noise_on_either_port_disturbs_nobody() {
    let mut cluster = Cluster::start();
    let mut rng = fastrand::Rng::with_seed(5);
    for _ in 0..500 {
        for address in [cluster.http[0], cluster.raft[0]] {
            let put = "PUT /kv/x HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n";
            let head = ["", "GET /kv/x HTTP/1.1\r\n", put, "raftwire\x01\0\x20\0"][rng.usize(..4)];
            let noise: Vec<_> = (0..rng.usize(..3000)).map(|_| rng.u8(..)).collect();
            drop(begin(address, head, &noise).unwrap());
        }
    }
    cluster.write(0, "after");
    for node in 0..3 {
        cluster.terminate(node);
        assert!(!cluster.said(node).contains("panicked"), "{}", cluster.said(node));
    }
}

#[test]
fn overwriting_without_end_fills_no_disk_and_slows_no_start() {
    let mut cluster = Cluster::start();
    let value = vec![b'v'; MIB];
    for round in 0..200 {
        assert_eq!(cluster.ask(round % 3, &format!("PUT /kv/key-{}", round % 4), &value).0, 204);
        // Entries of 64 MiB make a snapshot due, half as many stay behind it, and segments go as a whole.
        let used = size(&cluster.data(round % 3)) / MIB;
        assert!(used <= 160, "{used} MiB are used after {round} MiB");
    }
    (0..3).for_each(|node| cluster.kill(node));
    let start = Instant::now();
    (0..3).for_each(|node| cluster.revive(node));
    (0..3).for_each(|node| assert_eq!(cluster.ask(node, "GET /kv/key-1", "").0, 200));
    assert!(
        start.elapsed() < Duration::from_secs(10),
        "{:?} until all were ready",
        start.elapsed()
    );
}

/// Many clients hold on to one that can commit nothing.
#[test]
fn a_node_without_a_majority_takes_no_memory_without_end() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let (node, value) = (cluster.http[leader], vec![b'v'; MIB]);
    (0..3).filter(|node| *node != leader).for_each(|node| cluster.kill(node));
    let start = Instant::now();
    let goes_on = || start.elapsed() < Duration::from_secs(3);
    let most = thread::scope(|scope| {
        for at in 0..64 {
            let (value, line) = (&value[..(at % 16 + 1) << 16], format!("PUT /kv/key-{at}"));
            scope.spawn(move || {
                while goes_on() {
                    ask(node, &line, value);
                }
            });
        }
        // Bodies that do not end are held too.
        let head =
            format!("PUT /kv/half HTTP/1.1\r\nHost: localhost\r\nContent-Length: {MIB}\r\n\r\n");
        let open: Vec<_> = (0..400).filter_map(|_| begin(node, &head, &value[1..])).collect();
        let mut most = 0;
        while goes_on() {
            most = most.max(memory(&cluster, leader));
            thread::yield_now();
        }
        drop(open);
        most
    });
    assert!(most < 512, "{most} MiB");
    (0..3).for_each(|node| cluster.revive(node));
    cluster.write(leader, "after");
}

/// It turns others away: who asked it for its figures once got those of another node, or none.
#[test]
fn a_busy_node_tells_its_own_figures() {
    // So long the leader waits for the others, and clients with it.
    let mut cluster = Cluster::with(0, |_, _| vec!["--election=3000".to_owned()]);
    let leader = cluster.leader();
    (0..3).filter(|node| *node != leader).for_each(|node| cluster.kill(node));
    let put = "PUT /kv/key HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n";
    let asked: Vec<_> = (0..400).map(|_| begin(cluster.http[leader], put, b"1")).collect();
    until("it is busy", || {
        let (status, text) = ask(cluster.http[leader], "GET /metrics", "");
        assert_eq!(status, 200, "{text}");
        let waiting = text.split("\nkv_requests_waiting ").nth(1).unwrap().lines().next().unwrap();
        waiting.parse::<f64>().unwrap() >= 256.0
    });
    (0..5).for_each(|_| assert_eq!(ask(cluster.http[leader], "GET /metrics", "").0, 200));
    drop(asked);
}

/// Each asks for all there is, and reads no more than the beginning.
#[test]
fn a_hundred_backups_at_once_take_no_memory_for_each() {
    let cluster = Cluster::start();
    let value = vec![b'v'; MIB];
    (0..32).for_each(|key| _ = cluster.ask(0, &format!("PUT /kv/key-{key}"), &value));
    let leader = cluster.leader();
    let before = memory(&cluster, leader);
    let request = "GET /backup HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let asked: Vec<_> =
        (0..100).map(|_| begin(cluster.http[leader], request, b"").unwrap()).collect();
    let (mut sent, mut later) = (0, 0);
    for mut socket in &asked {
        let mut head = [0; 300];
        let read = socket.read(&mut head).unwrap();
        let head = String::from_utf8_lossy(&head[..read]);
        sent += usize::from(head.contains(" 200 OK") && head.contains("content-length: 335"));
        later += usize::from(head.contains(" 503 ") && head.contains("retry-after: "));
    }
    assert!(sent > 0 && sent <= 10 && sent + later == 100, "{sent} are sent, {later} come later");
    let more = memory(&cluster, leader).saturating_sub(before);
    assert!(more < 64, "{more} MiB more than before, for 32 MiB of data");
    drop(asked);
    until("there is room again", || ask(cluster.http[leader], "GET /backup", "").0 != 503);
}

/// It comes back when there is room.
#[test]
fn a_node_whose_disk_is_full_ends_and_says_why() {
    let mut cluster = Cluster::start();
    for node in 0..3 {
        // From now on its files may not be longer than this, which only the log's are.
        let pid = cluster.nodes[node].as_ref().unwrap().id().to_string();
        assert!(
            Command::new("prlimit")
                .args(["--pid", &pid, "--fsize=4096"])
                .status()
                .unwrap()
                .success()
        );
        let mut written = 0;
        while cluster.nodes[node].as_mut().unwrap().try_wait().unwrap().is_none() {
            written += 1;
            cluster.write((node + 1) % 3, &format!("key-{node}-{written}"));
        }
        assert_eq!(cluster.ends(node).code(), Some(1));
        let (said, wanted) =
            (cluster.said(node), format!("kv: node {} has stopped: cannot write to ", node + 1));
        let last = said.lines().last().unwrap();
        assert!(last.starts_with(&wanted) && last.contains("File too large"), "{said}");
        cluster.revive(node);
        until("it has caught up", || cluster.has(node, &format!("key-{node}-{written}")));
    }
}
