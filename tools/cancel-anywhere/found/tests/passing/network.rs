//! WebSocket and HTTP clients whose connection stays usable after a cancelled call.
//!
//! The checker runs each test once for every point at which a call in `cancel_anywhere` can be
//! dropped. The helpers `collect` and `compete` wrap their calls in it too.

use std::convert::Infallible;

use cancel_anywhere::{ByteByByte, Checker, cancel_anywhere, holds};
use cancel_anywhere_found::{compete, work};
use futures_util::{SinkExt, StreamExt};
use http_body_util::BodyExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{DuplexStream, duplex};
use tokio::net::TcpListener;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::Role;

use crate::streams::collect;

/// Tells h2 that no body follows the headers.
const END_OF_STREAM: bool = true;

/// A cancelled `send` delivers its message whole or not at all, and the next message is intact.
#[test]
fn tokio_tungstenite_send_and_next() {
    holds(async || {
        let (server_end, client_end) = duplex(64);
        let mut server =
            WebSocketStream::from_raw_socket(ByteByByte(server_end), Role::Server, None).await;
        cancel_anywhere(server.send("one".into())).await;
        server.send("two".into()).await.unwrap();

        let client =
            WebSocketStream::from_raw_socket(ByteByByte(client_end), Role::Client, None).await;
        let texts = client.map(|message| message.unwrap().to_string());
        let before_two = collect(texts.take_while(|text| std::future::ready(text != "two"))).await;
        assert!(before_two.is_empty() || before_two == ["one"], "{before_two:?}");
    });
}

/// The server allows one stream at a time, so requests are also cancelled while they are queued.
#[test]
fn h2_requests() {
    holds(async || {
        let (client_end, server_end) = duplex(1024);
        tokio::spawn(serve_h2(server_end));
        let (client, connection) = h2::client::handshake(client_end).await.unwrap();
        tokio::spawn(connection);
        work().await; // The client learns the server's limit.

        compete(client, async |client| {
            let mut client = client.clone().ready().await.unwrap();
            let request = Request::get("http://server/").body(()).unwrap();
            let (response, _) = client.send_request(request, END_OF_STREAM).unwrap();
            assert!(response.await.unwrap().status().is_success());
        })
        .await;
    });
}

async fn serve_h2(socket: DuplexStream) {
    let handshake = h2::server::Builder::new().max_concurrent_streams(1).handshake(socket);
    let mut connection: h2::server::Connection<_, &[u8]> = handshake.await.unwrap();
    while let Some(Ok((_, mut reply))) = connection.accept().await {
        tokio::spawn(async move {
            work().await;
            // This fails if the client has cancelled the request.
            let _ = reply.send_response(Response::new(()), END_OF_STREAM);
        });
    }
}

#[test]
fn hyper_client_gives_each_caller_its_own_response() {
    Checker::new().real_clock().bound(1).holds(async || {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve_paths(listener));

        let client = Client::builder(TokioExecutor::new()).build_http::<String>();
        let get = async |path| {
            let uri = format!("http://{address}{path}").parse().unwrap();
            let body = client.get(uri).await.unwrap().into_body();
            assert_eq!(body.collect().await.unwrap().to_bytes(), path);
        };
        cancel_anywhere(get("/on-a-new-connection")).await;
        cancel_anywhere(get("/on-a-pooled-connection")).await;
        get("/afterwards").await;
    });
}

/// Answers each request with its path, so that a caller can tell whose response it got.
async fn serve_paths(listener: TcpListener) {
    loop {
        let (socket, _) = listener.accept().await.unwrap();
        let service = service_fn(async |request| {
            work().await;
            Ok::<_, Infallible>(Response::new(request.uri().path().to_owned()))
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
    }
}
