//! Async tasks read blocks of a file through three worker threads, each with its own open file.
//!
//! The queue is a bounded `flume` channel. Tasks can await free space in it, which crossbeam's
//! channel does not offer, and several threads can receive from it, which tokio's does not.
//!
//! Only threads receive, and only with `recv`. flume can lose a wakeup if receivers that share a
//! channel use `recv_async` or a `Selector`; see `docs/found.md`.
//!
//! `cargo run -p worker-pool --example async_callers`

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::thread;

use flume::{Receiver, Sender};
use tempfile::NamedTempFile;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

const BLOCK_SIZE: usize = 4096;
const BLOCKS: u8 = 200;
const WORKERS: usize = 3;
const QUEUE_CAPACITY: usize = 8;

struct Request {
    block: u8,
    reply_to: oneshot::Sender<io::Result<Vec<u8>>>,
}

/// Serves requests until all senders are dropped.
///
/// A worker must not exit earlier, so an error goes into the reply. flume keeps queued requests
/// after the last receiver is gone, and their callers would wait forever.
fn run_worker(mut file: File, requests: &Receiver<Request>) {
    while let Ok(request) = requests.recv() {
        let result = read_from_file(&mut file, request.block);
        // Sending fails if the caller was cancelled, in which case the result is not needed.
        let _ = request.reply_to.send(result);
    }
}

fn read_from_file(file: &mut File, block: u8) -> io::Result<Vec<u8>> {
    file.seek(SeekFrom::Start(u64::from(block) * BLOCK_SIZE as u64))?;
    let mut bytes = vec![0; BLOCK_SIZE];
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Waits for space in the queue and then for the reply, without blocking the runtime.
async fn read_block(queue: &Sender<Request>, block: u8) -> io::Result<Vec<u8>> {
    let (reply_to, reply) = oneshot::channel();
    queue.send_async(Request { block, reply_to }).await.expect("the workers outlive the senders");
    reply.await.expect("every request gets a reply")
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    // Every block is filled with its own number, so a caller can check what it gets.
    let data = NamedTempFile::new()?;
    let contents: Vec<u8> = (0..BLOCKS).flat_map(|block| [block; BLOCK_SIZE]).collect();
    fs::write(&data, contents)?;

    let (queue, requests) = flume::bounded(QUEUE_CAPACITY);
    for _ in 0..WORKERS {
        let file = File::open(&data)?;
        let requests = requests.clone();
        thread::spawn(move || run_worker(file, &requests));
    }
    drop(requests);

    let mut callers = JoinSet::new();
    for block in 0..BLOCKS {
        let queue = queue.clone();
        callers.spawn(async move {
            let bytes = read_block(&queue, block).await.expect("the block exists");
            assert_eq!(bytes, [block; BLOCK_SIZE]);
        });
    }
    callers.join_all().await;
    println!("{BLOCKS} tasks got their blocks from {WORKERS} workers");

    let error = read_block(&queue, BLOCKS).await.expect_err("the file ends before this block");
    println!("block {BLOCKS}: {error}");
    Ok(())
}
