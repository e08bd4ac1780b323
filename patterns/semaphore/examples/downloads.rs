//! Downloads 24 pages, 4 at a time, from a local server that counts its concurrent requests.
//!
//! `cargo run -p semaphore --example downloads`

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use semaphore::Semaphore;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const PAGES: u32 = 24;
const MAX_CONCURRENT_DOWNLOADS: usize = 4;

static ACTIVE_REQUESTS: AtomicUsize = AtomicUsize::new(0);
static PEAK_REQUESTS: AtomicUsize = AtomicUsize::new(0);

#[tokio::main]
async fn main() -> io::Result<()> {
    let address = start_server().await?;

    let limit = Semaphore::new(MAX_CONCURRENT_DOWNLOADS);
    let mut downloads = JoinSet::new();
    for page in 1..=PAGES {
        // Acquiring before spawning limits the number of tasks as well.
        let permit = limit.acquire().await;
        downloads.spawn(async move {
            let response = download(address, page).await;
            drop(permit);
            response
        });
    }

    let mut bytes = 0;
    for response in downloads.join_all().await {
        bytes += response?.len();
    }

    let peak = PEAK_REQUESTS.load(SeqCst);
    println!("{PAGES} downloads, {bytes} bytes, at most {peak} at once");
    assert!(peak <= MAX_CONCURRENT_DOWNLOADS);
    Ok(())
}

async fn download(address: SocketAddr, page: u32) -> io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(format!("GET /{page} HTTP/1.0\r\n\r\n").as_bytes()).await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

async fn start_server() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    Ok(address)
}

/// Answers one request, and records the highest number of requests in progress at once.
async fn serve(mut stream: TcpStream) -> io::Result<()> {
    let active = ACTIVE_REQUESTS.fetch_add(1, SeqCst) + 1;
    PEAK_REQUESTS.fetch_max(active, SeqCst);

    let _request_length = stream.read(&mut [0; 1024]).await?;
    #[expect(clippy::disallowed_methods, reason = "simulates a slow disk")]
    tokio::time::sleep(Duration::from_millis(20)).await;

    ACTIVE_REQUESTS.fetch_sub(1, SeqCst);
    let body = ".".repeat(1000);
    stream.write_all(format!("HTTP/1.0 200 OK\r\n\r\n{body}").as_bytes()).await
}
