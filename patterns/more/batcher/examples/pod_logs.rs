//! Collects the logs of 100 pods over TCP, and writes them to one file in batches.
//!
//! A pod that restarts is read again from where its stream broke off. While the disk stalls, the
//! readers wait and no line is dropped. After Ctrl-C, or five seconds, the last batch is written.
//!
//! `cargo run -p batcher --example pod_logs`

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use batcher::{Batcher, Batches, Limits, batcher};
use shutdown::Shutdown;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

const PODS: u32 = 100;
/// A pod may die without closing its connection.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// The number of readers that are inside `add`, which is where backpressure makes them wait.
static WAITING: AtomicU32 = AtomicU32::new(0);

#[tokio::main]
async fn main() -> io::Result<()> {
    let cluster = start_cluster().await?;
    let log = tempfile::NamedTempFile::new()?;
    let (lines, batches) = batcher(Limits::default(), String::len);
    let shutdown = Shutdown::new();
    shutdown.stop_on(shutdown::signal());
    shutdown.stop_on(sleep(Duration::from_secs(5)));

    let mut readers = Vec::new();
    for pod in 0..PODS {
        readers.push(tokio::spawn(follow(cluster, pod, lines.clone(), shutdown.clone())));
    }
    // The batches end when the last clone is dropped, so only the readers may keep one.
    drop(lines);
    write(batches, log.reopen()?).await?;

    let stored = fs::read_to_string(log)?;
    for (pod, reader) in readers.into_iter().enumerate() {
        let prefix = format!("pod {pod} ");
        let read = (0..reader.await?).map(|number| format!("{prefix}line {number}"));
        assert!(stored.lines().filter(|line| line.starts_with(&prefix)).eq(read));
    }
    println!("all {} lines that were read are stored, once and in order", stored.lines().count());
    Ok(())
}

/// Adds a pod's lines to the batcher until the shutdown, and returns how many there were.
async fn follow(cluster: SocketAddr, pod: u32, lines: Batcher<String>, shutdown: Shutdown) -> u32 {
    let mut reader = Reader { cluster, pod, lines_read: 0, stream: None };
    // The shutdown cancels only the reading. Cancelling `add` would lose a line.
    while let Some(line) = shutdown.run(reader.next_line()).await {
        WAITING.fetch_add(1, Relaxed);
        let added = lines.add(line).await;
        WAITING.fetch_sub(1, Relaxed);
        if added.is_err() {
            break; // The writer has failed, and `main` reports why.
        }
    }
    reader.lines_read
}

/// Reads the log of one pod, across its restarts.
struct Reader {
    cluster: SocketAddr,
    pod: u32,
    lines_read: u32,
    stream: Option<BufReader<TcpStream>>,
}

impl Reader {
    async fn next_line(&mut self) -> String {
        loop {
            match timeout(READ_TIMEOUT, self.read_line()).await {
                Ok(Ok(line)) => return line,
                Ok(Err(error)) => println!("pod {}: {error}, reconnecting", self.pod),
                Err(_elapsed) => println!("pod {} is silent, reconnecting", self.pod),
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    /// Keeps the stream only if it delivers a whole line.
    async fn read_line(&mut self) -> io::Result<String> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.connect().await?,
        };
        let mut line = Vec::new();
        stream.read_until(b'\n', &mut line).await?;
        if !line.ends_with(b"\n") {
            return Err(io::Error::other("the stream has ended"));
        }
        self.stream = Some(stream);
        self.lines_read += 1;
        Ok(String::from_utf8_lossy(&line).into_owned())
    }

    async fn connect(&self) -> io::Result<BufReader<TcpStream>> {
        let mut stream = TcpStream::connect(self.cluster).await?;
        stream.write_u32(self.pod).await?;
        stream.write_u32(self.lines_read).await?;
        Ok(BufReader::new(stream))
    }
}

async fn write(mut batches: Batches<String>, mut file: File) -> io::Result<()> {
    for number in 1.. {
        let Some(batch) = batches.next().await else { break };
        if number == 3 {
            println!("the disk stalls");
            sleep(Duration::from_secs(1)).await;
            println!("the disk is back, and {} readers are waiting", WAITING.load(Relaxed));
        }
        block_in_place(|| file.write_all(batch.concat().as_bytes()))?;
        println!("wrote batch {number}, with {} lines", batch.len());
    }
    Ok(())
}

/// Starts a server that streams the log of any pod, as the API server of Kubernetes does.
async fn start_cluster() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(stream_log(stream));
        }
    });
    Ok(address)
}

/// Sends 20 lines per second. Three of the pods keep restarting in the middle of a line.
async fn stream_log(mut stream: TcpStream) -> io::Result<()> {
    let pod = stream.read_u32().await?;
    let first_line = stream.read_u32().await?;
    let end = if [15, 35, 70].contains(&pod) { first_line + pod } else { u32::MAX };
    for number in first_line..end {
        stream.write_all(format!("pod {pod} line {number}\n").as_bytes()).await?;
        sleep(Duration::from_millis(50)).await;
    }
    stream.write_all(format!("pod {pod} li").as_bytes()).await
}
