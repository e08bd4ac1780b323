//! One ordinary test for each bug. None of them knows about the checker.

use std::io::{Read, Write};
use std::sync::Arc;

use futures_util::TryStreamExt;
use service::*;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::codec::FramedRead;

#[tokio::test]
async fn a_name_is_registered_once() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/users/ann", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, app()).await });

    let client = reqwest::Client::new();
    let first = tokio::spawn(client.post(&url).send());
    let second = tokio::spawn(client.post(&url).send());
    let first = first.await.unwrap().unwrap();
    let second = second.await.unwrap().unwrap();
    assert_ne!(first.status(), second.status());
}

#[tokio::test]
async fn a_body_is_decoded_as_a_whole() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/shout", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, app()).await });

    let response = reqwest::Client::new().post(url).body("caf\u{e9}").send().await.unwrap();
    assert_eq!(response.text().await.unwrap(), "CAF\u{c9}");
}

/// Returns both ends of a connection.
async fn connect() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

/// Returns a socket whose peer has sent these bytes and closed the connection.
async fn receiving(bytes: &[u8]) -> TcpStream {
    let (mut client, server) = connect().await;
    client.write_all(bytes).await.unwrap();
    server
}

#[tokio::test]
async fn a_whole_frame_is_read() {
    let mut socket = receiving(b"\x05hello").await;
    assert_eq!(read_frame(&mut socket).await.unwrap(), b"hello");
}

#[tokio::test]
async fn a_whole_line_is_written() {
    let (mut client, server) = connect().await;
    write_line(&mut client, "hello").await.unwrap();
    assert_eq!(BufReader::new(server).lines().next_line().await.unwrap().unwrap(), "hello");
}

#[tokio::test]
async fn all_frames_are_decoded() {
    let frames = FramedRead::new(receiving(b"\x02hi\x05world").await, Frames);
    assert_eq!(frames.try_collect::<Vec<_>>().await.unwrap(), ["hi", "world"]);
}

#[tokio::test]
async fn news_does_not_cut_a_line() {
    let (mut client, server) = connect().await;
    let (news, receiver) = tokio::sync::mpsc::channel(1);
    tokio::spawn(chat(server, receiver));
    client.write_all(b"hello\n").await.unwrap();
    news.send("rain".to_owned()).await.unwrap();

    let mut lines = BufReader::new(client).lines();
    let mut seen = [lines.next_line().await.unwrap(), lines.next_line().await.unwrap()];
    seen.sort();
    assert_eq!(seen.map(Option::unwrap), ["news: rain", "you: hello"]);
}

#[tokio::test]
async fn a_tick_does_not_cut_a_number() {
    let numbers = [2, 3].map(u64::to_be_bytes);
    assert_eq!(sum(receiving(numbers.as_flattened()).await).await, 5);
}

#[tokio::test]
async fn a_call_gets_its_reply() {
    let (client, mut server) = connect().await;
    tokio::spawn(async move {
        let id = server.read_u8().await.unwrap();
        server.write_u8(id).await.unwrap();
    });
    Client::new(client).call(7).await.unwrap();
}

#[tokio::test]
async fn opening_the_gate_ends_a_wait() {
    let gate = Arc::new(Gate::default());
    let theirs = Arc::clone(&gate);
    tokio::spawn(async move { theirs.open().await });
    gate.wait().await;
}

#[tokio::test]
async fn opposite_transfers_finish() {
    let accounts = [5, 5].map(tokio::sync::Mutex::new);
    tokio::join!(transfer(&accounts, 0, 1), transfer(&accounts, 1, 0));
    assert_eq!(*accounts[0].lock().await, 5);
}

#[test]
fn a_ping_is_answered() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    std::thread::spawn(move || answer_ping(listener.accept()?.0));
    client.write_all(b"PING\n").unwrap();
    assert_eq!(client.bytes().collect::<Result<Vec<_>, _>>().unwrap(), b"PONG\n");
}
