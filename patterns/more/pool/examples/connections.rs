//! Thirty tasks share four connections to an echo server that takes 20 ms to greet each client.
//! Halfway through, the server restarts. The pool replaces its connections, and no request fails.
//!
//! Run `cargo run -p pool --example connections`.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use pool::Pool;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

type Connection = BufStream<TcpStream>;

const POOL_SIZE: usize = 4;

static CONNECTIONS_OPENED: AtomicUsize = AtomicUsize::new(0);

#[tokio::main]
async fn main() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let server = tokio::spawn(serve(listener));

    // Every I/O error counts as fatal, so a connection that fails is never reused.
    let pool = Pool::new(POOL_SIZE, move || connect(address), check, |_error| true);
    send_requests(&pool).await;

    println!("restarting the server");
    server.abort();
    let _ = server.await;
    sleep(Duration::from_millis(20)).await;
    tokio::spawn(serve(TcpListener::bind(address).await?));

    send_requests(&pool).await;
    assert_eq!(CONNECTIONS_OPENED.load(Relaxed), 2 * POOL_SIZE, "each was replaced once");
    Ok(())
}

/// Sends five requests from each of 30 tasks, and checks the responses.
async fn send_requests(pool: &Pool<Connection, io::Error>) {
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    for task in 0..30 {
        let pool = pool.clone();
        tasks.spawn(async move {
            for number in 0..5 {
                let line = format!("request {number} of task {task}\n");
                let response = pool.run(async |connection| request(connection, &line).await).await;
                assert_eq!(response.expect("the server responds"), line);
            }
        });
    }
    tasks.join_all().await;

    let millis = start.elapsed().as_millis();
    let opened = CONNECTIONS_OPENED.load(Relaxed);
    println!("150 requests in {millis} ms; {} idle connections, {opened} opened", pool.idle());
}

async fn connect(address: SocketAddr) -> io::Result<Connection> {
    let mut connection = BufStream::new(TcpStream::connect(address).await?);
    let mut greeting = String::new();
    connection.read_line(&mut greeting).await?;

    CONNECTIONS_OPENED.fetch_add(1, Relaxed);
    Ok(connection)
}

/// An idle connection should have nothing to read. Otherwise it is closed or out of sync.
async fn check(connection: Connection) -> Option<Connection> {
    match connection.get_ref().try_read(&mut [0]) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Some(connection),
        _ => None,
    }
}

async fn request(connection: &mut Connection, line: &str) -> io::Result<String> {
    connection.write_all(line.as_bytes()).await?;
    connection.flush().await?;

    let mut response = String::new();
    connection.read_line(&mut response).await?;
    Ok(response)
}

/// Accepts clients. Aborting this task drops the `JoinSet`, which closes all their connections.
async fn serve(listener: TcpListener) -> io::Result<()> {
    let mut clients = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        // Closing then resets the connection, as a crash would.
        stream.set_zero_linger()?;
        clients.spawn(echo(stream));
        // A finished task keeps its memory until it is joined.
        while clients.try_join_next().is_some() {}
    }
}

async fn echo(mut stream: TcpStream) -> io::Result<u64> {
    sleep(Duration::from_millis(20)).await;
    stream.write_all(b"hello\n").await?;

    let (mut reader, mut writer) = stream.split();
    tokio::io::copy(&mut reader, &mut writer).await
}
