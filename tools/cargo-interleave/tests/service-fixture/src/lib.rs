//! Eleven everyday bugs of network services, all of which pass their tests under `cargo test`.

use std::collections::{HashMap, HashSet};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::{Router, body::Body, http::StatusCode, routing::post};
use futures_util::StreamExt;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, tcp::OwnedWriteHalf};
use tokio::sync::{Mutex, Notify, RwLock, mpsc, oneshot};
use tokio_util::bytes::{Buf, BytesMut};

type Names = Arc<RwLock<HashSet<String>>>;

/// Checks, and then acts. This is the example on the checker's page.
async fn register(State(names): State<Names>, Path(name): Path<String>) -> StatusCode {
    if names.read().await.contains(&name) {
        return StatusCode::CONFLICT;
    }
    names.write().await.insert(name);
    StatusCode::CREATED
}

/// Decodes each chunk of the body as UTF-8 on its own.
async fn shout(body: Body) -> String {
    let mut chunks = body.into_data_stream();
    let mut text = String::new();
    while let Some(Ok(chunk)) = chunks.next().await {
        text += &String::from_utf8_lossy(&chunk);
    }
    text.to_uppercase()
}

pub fn app() -> Router {
    let router = Router::new().route("/users/{name}", post(register)).route("/shout", post(shout));
    router.with_state(Names::default())
}

/// Expects `read` to fill the buffer.
pub async fn read_frame(socket: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut body = vec![0; socket.read_u8().await?.into()];
    socket.read(&mut body).await?;
    Ok(body)
}

/// Expects `write` to take the whole buffer.
pub async fn write_line(socket: &mut TcpStream, text: &str) -> io::Result<()> {
    socket.write(text.as_bytes()).await?;
    socket.write_u8(b'\n').await
}

/// Consumes a frame's length before the whole frame has arrived.
pub struct Frames;

impl tokio_util::codec::Decoder for Frames {
    type Item = BytesMut;
    type Error = io::Error;

    fn decode(&mut self, buffer: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        let Some(length) = buffer.first().copied().map(usize::from) else { return Ok(None) };
        buffer.advance(1);
        Ok((buffer.len() >= length).then(|| buffer.split_to(length)))
    }
}

/// Loses half a line when the other branch of `select!` wins.
pub async fn chat(mut socket: TcpStream, mut news: mpsc::Receiver<String>) -> io::Result<()> {
    let (reader, mut writer) = socket.split();
    let mut reader = BufReader::new(reader);
    loop {
        let mut line = String::new();
        let answer = tokio::select! {
            Ok(1..) = reader.read_line(&mut line) => format!("you: {line}"),
            Some(item) = news.recv() => format!("news: {item}\n"),
            else => return Ok(()),
        };
        writer.write_all(answer.as_bytes()).await?;
    }
}

/// Loses bytes when the timer ticks in the middle of a number.
pub async fn sum(mut socket: TcpStream) -> u64 {
    let mut progress = tokio::time::interval(Duration::from_millis(20));
    progress.tick().await;
    let mut total = 0_u64;
    loop {
        tokio::select! {
            number = socket.read_u64() => match number {
                Ok(number) => total = total.wrapping_add(number),
                Err(_) => return total,
            },
            _ = progress.tick() => println!("{total} so far"),
        }
    }
}

/// Registers a request only after sending it, so the reply can come first.
pub struct Client {
    writer: OwnedWriteHalf,
    pending: Arc<Mutex<HashMap<u8, oneshot::Sender<()>>>>,
}

impl Client {
    pub fn new(socket: TcpStream) -> Self {
        let (mut reader, writer) = socket.into_split();
        let client = Self { writer, pending: Arc::default() };
        let pending = Arc::clone(&client.pending);
        tokio::spawn(async move {
            while let Ok(id) = reader.read_u8().await {
                if let Some(caller) = pending.lock().await.remove(&id) {
                    _ = caller.send(());
                }
            }
        });
        client
    }

    pub async fn call(&mut self, id: u8) -> io::Result<()> {
        let (sender, reply) = oneshot::channel();
        self.writer.write_u8(id).await?;
        self.pending.lock().await.insert(id, sender);
        reply.await.map_err(io::Error::other)
    }
}

/// Loses the wakeup if it opens between the check and the wait.
#[derive(Default)]
pub struct Gate {
    is_open: Mutex<bool>,
    waiters: Mutex<usize>,
    opened: Notify,
}

impl Gate {
    pub async fn wait(&self) {
        if *self.is_open.lock().await {
            return;
        }
        *self.waiters.lock().await += 1;
        self.opened.notified().await;
    }

    pub async fn open(&self) {
        *self.is_open.lock().await = true;
        self.opened.notify_waiters();
    }
}

/// Locks two accounts in an order that depends on the direction of the transfer.
pub async fn transfer(accounts: &[Mutex<i32>], from: usize, to: usize) {
    let mut source = accounts[from].lock().await;
    let mut target = accounts[to].lock().await;
    *source -= 1;
    *target += 1;
}

/// Takes one `read` of a blocking socket for one request.
pub fn answer_ping(mut socket: std::net::TcpStream) -> io::Result<()> {
    let mut request = [0; 5];
    socket.read(&mut request)?;
    socket.write_all(if &request == b"PING\n" { b"PONG\n" } else { b"WHAT\n" })
}
