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

use actor::{Actor, Handle};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

const CUSTOMERS: u32 = 20;
const MAILBOX_CAPACITY: usize = 32;
const SERVER_LATENCY: Duration = Duration::from_millis(10);
const SHORT_TIMEOUT: Duration = Duration::from_millis(1);
const LONG_TIMEOUT: Duration = Duration::from_secs(10);

/// The actor. It sends a product's name as one line, and replies with the server's response.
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
    let (prices, finished) = actor::spawn(connection, MAILBOX_CAPACITY);

    let mut customers = JoinSet::new();
    for number in 1..=CUSTOMERS {
        let limit = if number % 2 == 0 { SHORT_TIMEOUT } else { LONG_TIMEOUT };
        customers.spawn(print_price(prices.clone(), format!("product {number}"), limit));
    }
    customers.join_all().await;

    // Dropping the last handle lets the actor finish its mailbox and return the connection.
    drop(prices);
    println!("{} requests on one connection", finished.await?.requests);
    Ok(())
}

async fn print_price(prices: Handle<Connection>, product: String, limit: Duration) {
    let Ok(reply) = timeout(limit, prices.call(product.clone())).await else {
        println!("{product}: timed out");
        return;
    };

    match reply {
        Ok(Ok(response)) => {
            assert!(response.starts_with(&format!("{product} costs")), "responses were mixed up");
            println!("{response}");
        }
        Ok(Err(io_error)) => println!("{product}: {io_error}"),
        Err(stopped) => println!("{product}: {stopped}"),
    }
}

async fn start_server() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(serve(listener));
    Ok(address)
}

/// Accepts one connection and answers each line with a made-up price.
async fn serve(listener: TcpListener) -> io::Result<()> {
    let (stream, _) = listener.accept().await?;
    let (reader, mut writer) = stream.into_split();
    let mut requests = BufReader::new(reader).lines();
    while let Some(product) = requests.next_line().await? {
        tokio::time::sleep(SERVER_LATENCY).await;
        writer.write_all(format!("{product} costs {} cents\n", product.len()).as_bytes()).await?;
    }
    Ok(())
}
