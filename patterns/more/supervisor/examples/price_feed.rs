//! A client follows a feed of prices over TCP. The server keeps closing the connection, and once it
//! sends a line that makes the client panic. The supervisor restarts the client each time, so every
//! price arrives.
//!
//! `cargo run -p supervisor --example price_feed`

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use shutdown::Shutdown;
use supervisor::{Policy, Supervisor};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The last price that `serve` sends.
const LAST_PRICE: u32 = 106;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let shutdown = Shutdown::new();
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let server = listener.local_addr()?;
    shutdown.spawn("server", serve(listener));

    let supervisor = Supervisor::new(&shutdown, |failure| println!("{failure}"));
    let policy = Policy {
        backoff: Duration::from_millis(100),
        // The server may be down for days, so never give up.
        max_restarts: usize::MAX,
        window: Duration::from_secs(10),
    };
    let (prices, mut latest_price) = watch::channel(0);
    supervisor.spawn("client", policy, move |shutdown| {
        let prices = prices.clone();
        async move { shutdown.run(follow_prices(server, prices)).await }
    });

    latest_price.wait_for(|&price| price == LAST_PRICE).await?;
    let unfinished = shutdown.finish(Duration::from_secs(1)).await;
    assert!(unfinished.is_empty(), "still running: {unfinished:?}");
    Ok(())
}

/// Returns when the server closes the connection. To the supervisor, that is a failure too.
async fn follow_prices(server: SocketAddr, prices: watch::Sender<u32>) -> io::Result<()> {
    let connection = TcpStream::connect(server).await?;
    let mut lines = BufReader::new(connection).lines();
    while let Some(line) = lines.next_line().await? {
        let price = line.parse().expect("invalid price");
        println!("price: {price}");
        prices.send_replace(price);
    }
    Ok(())
}

/// Sends each client a line or two, and then closes the connection.
async fn serve(listener: TcpListener) -> io::Result<()> {
    for lines in ["101\n102\n", "103\n", "nonsense\n", "104\n", "105\n106\n"] {
        let (mut client, _address) = listener.accept().await?;
        client.write_all(lines.as_bytes()).await?;
    }
    Ok(())
}
