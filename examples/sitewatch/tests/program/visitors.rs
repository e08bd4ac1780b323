//! Visitors cannot use up the file descriptors that the checks and other visitors need.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::harness::Program;
use crate::servers::{FAST, Mode, Server};

#[tokio::test(flavor = "multi_thread")]
async fn more_clients_than_file_descriptors_fail_no_check_and_lock_out_no_visitor() {
    rlimit::increase_nofile_limit(1 << 16).unwrap();
    let shop = Server::start(Mode::Up);
    let config = format!("{FAST}keep = 99999\n{}", shop.as_site("Shop"));
    // With this limit, the server allows 100 connections, of which 50 may be event streams.
    let program = Program::start_after("ulimit -n 152;", &config);
    let mut viewers = Vec::new();
    for _ in 0..50 {
        viewers.push(program.request("/events").await);
    }
    let late_viewer = program.get("/events").await;
    assert!(late_viewer.contains("Shop") && late_viewer.contains("event: full"), "{late_viewer}");

    // These clients send one request, and then keep their connections open.
    let mut idle = Vec::new();
    for _ in 0..500 {
        let mut stream = BufReader::new(TcpStream::connect(&program.address).await.unwrap());
        stream.write_all(b"GET /page.js HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
        let answer = timeout(Duration::from_mins(2), stream.read_line(&mut String::new())).await;
        answer.expect("a client is locked out").unwrap();
        idle.push(stream);
    }
    program.wait_for_checks(0, program.history(0).await.len() + 5).await;
    let history = program.get("/history/0").await;
    assert!(!history.contains("problem"), "{history}");
}
