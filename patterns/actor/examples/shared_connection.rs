//! Twenty tasks share one connection to a price server, and half of them time out.
//!
//! The server answers in order, so each response belongs to the oldest open request. If the tasks
//! shared the connection through a plain mutex, one that timed out after writing would leave its
//! response for the next task to read. The actor always finishes the exchange.
//!
//! `cargo run -p actor --example shared_connection`

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use actor::Actor;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

struct Connection {
    stream: BufReader<TcpStream>,
    requests: u32,
}

impl Actor for Connection {
    type Message = String;
    type Reply = io::Result<String>;

    async fn handle(&mut self, product: String) -> io::Result<String> {
        self.requests += 1;
        self.stream.write_all(format!("{product}\n").as_bytes()).await?;

        let mut response = String::new();
        self.stream.read_line(&mut response).await?;
        let response = response.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(response.to_owned())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let stream = TcpStream::connect(start_server().await?).await?;
    let connection = Connection { stream: BufReader::new(stream), requests: 0 };
    let (prices, finished) = actor::spawn(connection, 32);

    let mut customers = JoinSet::new();
    for number in 1..=20 {
        let prices = prices.clone();
        let limit = Duration::from_millis(if number % 2 == 0 { 1 } else { 10_000 });
        customers.spawn(async move {
            let product = format!("product {number}");
            match timeout(limit, prices.call(product.clone())).await {
                Ok(Ok(Ok(response))) => {
                    assert!(response.starts_with(&format!("{product} costs")));
                    println!("{response}");
                }
                Ok(Ok(Err(error))) => println!("{product}: {error}"),
                Ok(Err(stopped)) => println!("{product}: {stopped}"),
                Err(_) => println!("{product}: timed out"),
            }
        });
    }
    customers.join_all().await;

    // Dropping the last handle lets the actor finish its mailbox and return the connection.
    drop(prices);
    println!("{} requests on one connection", finished.await?.requests);
    Ok(())
}

async fn start_server() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(serve(listener));
    Ok(address)
}

async fn serve(listener: TcpListener) -> io::Result<()> {
    let (stream, _) = listener.accept().await?;
    let (reader, mut writer) = stream.into_split();
    let mut requests = BufReader::new(reader).lines();
    while let Some(product) = requests.next_line().await? {
        #[expect(clippy::disallowed_methods, reason = "simulates a slow database")]
        tokio::time::sleep(Duration::from_millis(10)).await;
        writer.write_all(format!("{product} costs {} cents\n", product.len()).as_bytes()).await?;
    }
    Ok(())
}
