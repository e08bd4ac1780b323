//! Tasks that share one TCP connection to an echo server on loopback. A call sends a number and
//! waits until it comes back.

use std::io::{self, Read as _, Write as _};
use std::sync::Arc;
use std::time::Duration;
use std::{net, thread};

use benches::{Contender, race_tasks};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::sync::{Mutex, mpsc, oneshot};

use crate::{CAPACITY, round_length};

pub(crate) fn contenders(runtime: &Runtime, tasks: usize) -> Vec<Contender<'_>> {
    vec![
        Contender::new("tokio Mutex", with_mutex(runtime, tasks)),
        Contender::new("owner", with_owner(runtime, tasks, 1)),
        Contender::new("owner, batching", with_owner(runtime, tasks, CAPACITY)),
    ]
}

/// Each task holds the lock from its request until the response has arrived.
fn with_mutex(runtime: &Runtime, tasks: usize) -> impl Fn(u64) -> Duration {
    let stream = Arc::new(Mutex::new(connect(runtime).expect("loopback is available")));
    move |calls| {
        let result = race_tasks(runtime, tasks, round_length(), |mut caller| {
            let stream = Arc::clone(&stream);
            async move {
                while caller.next_call() {
                    let mut bytes = caller.calls().to_le_bytes();
                    round_trip(&mut *stream.lock().await, &mut bytes).await;
                    assert_eq!(bytes, caller.calls().to_le_bytes());
                }
                caller
            }
        });
        result.time_of(calls)
    }
}

struct Call {
    number: u64,
    reply: oneshot::Sender<u64>,
}

/// One task owns the connection, and sends up to `batch_size` waiting calls in one write.
fn with_owner(runtime: &Runtime, tasks: usize, batch_size: usize) -> impl Fn(u64) -> Duration {
    let stream = connect(runtime).expect("loopback is available");
    let (mailbox, calls) = mpsc::channel(CAPACITY);
    runtime.spawn(own(stream, calls, batch_size));

    move |calls| {
        let result = race_tasks(runtime, tasks, round_length(), |mut caller| {
            let mailbox = mailbox.clone();
            async move {
                while caller.next_call() {
                    let number = caller.calls();
                    let (reply, response) = oneshot::channel();
                    mailbox.send(Call { number, reply }).await.expect("the owner is running");
                    assert_eq!(response.await, Ok(number));
                }
                caller
            }
        });
        result.time_of(calls)
    }
}

async fn own(mut stream: TcpStream, mut calls: mpsc::Receiver<Call>, batch_size: usize) {
    let mut batch = Vec::new();
    let mut numbers = Vec::new();
    while calls.recv_many(&mut batch, batch_size).await > 0 {
        numbers.extend(batch.iter().map(|call| call.number.to_le_bytes()));
        round_trip(&mut stream, numbers.as_flattened_mut()).await;
        for (call, number) in batch.drain(..).zip(numbers.drain(..)) {
            call.reply.send(u64::from_le_bytes(number)).expect("the caller is waiting");
        }
    }
}

/// Sends the bytes, and replaces them with the response.
async fn round_trip(stream: &mut TcpStream, bytes: &mut [u8]) {
    stream.write_all(bytes).await.expect("the server is running");
    bytes.fill(0);
    stream.read_exact(bytes).await.expect("the server is running");
}

/// Connects to a new echo server, whose thread ends when the connection is closed.
fn connect(runtime: &Runtime) -> io::Result<TcpStream> {
    let listener = net::TcpListener::bind("127.0.0.1:0")?;
    let client = runtime.block_on(TcpStream::connect(listener.local_addr()?))?;
    let (server, _) = listener.accept()?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    thread::spawn(move || echo(server));
    Ok(client)
}

fn echo(mut stream: net::TcpStream) -> io::Result<()> {
    let mut buffer = [0; 4096];
    loop {
        match stream.read(&mut buffer)? {
            0 => return Ok(()),
            length => stream.write_all(&buffer[..length])?,
        }
    }
}
