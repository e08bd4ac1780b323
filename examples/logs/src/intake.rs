//! The queue between the many sources and the one writer.
//!
//! A sync takes about as long for a thousand lines as for one, so the writer stores whole batches.
//! The next batch fills while it writes. When that one is full, the sources wait (backpressure).

use std::time::Duration;

use batcher::{Batcher, Batches, Limits, batcher};
use shutdown::Shutdown;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::block_in_place;

use crate::store::{Chunk, Store};

/// A batch is written as soon as it reaches one of these limits.
const LIMITS: Limits = Limits { items: 10_000, bytes: 1 << 20, age: Duration::from_millis(50) };

/// A source's handle for storing lines. The writer ends when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Intake {
    batcher: Batcher<Item>,
    runtime: Handle,
}

/// The writer has stopped after a disk error, so nothing more can be stored.
pub(crate) struct WriterStopped;

struct Item {
    chunks: Vec<Chunk>,
    /// Tells a waiting source that the chunks are on the disk.
    stored: Option<oneshot::Sender<()>>,
}

/// Starts the writer. Returns the handle for the sources, and a channel for the writer's result.
///
/// If the writer fails, it stops the whole program.
pub(crate) fn start(
    store: Store,
    shutdown: &Shutdown,
) -> (Intake, oneshot::Receiver<anyhow::Result<()>>) {
    let (batcher, batches) =
        batcher(LIMITS, |item: &Item| item.chunks.iter().map(Chunk::size).sum());
    let (result_sender, result) = oneshot::channel();
    let program = shutdown.clone();
    shutdown.spawn("the writer", async move {
        let _ = result_sender.send(write_batches(store, batches).await);
        program.stop();
    });
    (Intake { batcher, runtime: Handle::current() }, result)
}

impl Intake {
    /// Queues a chunk, and blocks while the queue is full. It does not wait for the disk.
    pub(crate) fn add_blocking(&self, chunk: Chunk) -> Result<(), WriterStopped> {
        let item = Item { chunks: vec![chunk], stored: None };
        self.runtime.block_on(self.batcher.add(item)).map_err(|_| WriterStopped)
    }

    /// Stores all chunks or none of them, and returns once they are on the disk.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the chunks may or may not be stored.
    pub(crate) async fn store(&self, chunks: Vec<Chunk>) -> Result<(), WriterStopped> {
        let (sender, stored) = oneshot::channel();
        let item = Item { chunks, stored: Some(sender) };
        self.batcher.add(item).await.map_err(|_| WriterStopped)?;
        stored.await.map_err(|_| WriterStopped)
    }
}

/// Stores each batch, and only then tells the sources that are waiting for it.
///
/// This ignores the stop signal, because it must outlive the sources to store their last lines.
/// It does not retry after an error, since only a recovery can tell what has reached the disk.
async fn write_batches(mut store: Store, mut batches: Batches<Item>) -> anyhow::Result<()> {
    while let Some(items) = batches.next().await {
        let mut chunks = Vec::new();
        let mut waiting = Vec::new();
        for item in items {
            chunks.extend(item.chunks);
            waiting.extend(item.stored);
        }
        block_in_place(|| store.append(chunks))?;
        for stored in waiting {
            // The client may have disconnected.
            let _ = stored.send(());
        }
    }
    block_in_place(|| store.close())
}
