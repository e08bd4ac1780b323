//! Backups: an encoded store, padded with zeros to a multiple of 512 bytes, and its SHA-256.
//!
//! The padding and the checksum are what `etcdctl snapshot save` expects at the end of a file. The
//! content is kv's own, so etcd cannot restore it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::mem::take;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::{StreamExt as _, stream};
use raft_cluster::service;
use sha2::{Digest as _, Sha256};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tonic::Status;

use crate::api::Replies;
use crate::error::Error;
use crate::node::{Node, Replica};
use crate::proto::etcd::SnapshotResponse;
use crate::store::Store;

/// The number of backups that a node sends at once. Each keeps an old store alive.
pub(crate) const MAX_BACKUPS: usize = 4;
const CHUNK_BYTES: usize = 64 << 10;
const ALIGNMENT_BYTES: usize = 512;
const CHECKSUM_BYTES: usize = 32;
/// A backup is abandoned if its client reads nothing for this long.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);

/// Streams a backup that has every write that was acknowledged before this call.
pub(crate) async fn send(node: &Node) -> Result<Replies<SnapshotResponse>, Error> {
    let permit = Arc::clone(&node.backups).try_acquire_owned();
    let permit = permit.map_err(|_| Error::TooManyRequests)?;
    let store = node.read().await?;
    let (sender, mut receiver) = mpsc::channel(1);
    let writer = spawn_blocking(move || {
        let _permit = permit;
        write(&store, |chunk| {
            let response = Ok(SnapshotResponse { blob: chunk.into() });
            let sent = Handle::current().block_on(sender.send_timeout(response, SEND_TIMEOUT));
            sent.map_err(|_| Error::TimedOut)
        })
    });
    // An abandoned backup must end with an error, or the client would take it for complete.
    let failure = stream::once(writer).filter_map(|result| async move {
        match result {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(Err(Status::from(error))),
            Err(_) => Some(Err(Status::from(Error::Stopped))),
        }
    });
    let chunks = stream::poll_fn(move |context| receiver.poll_recv(context));
    Ok(chunks.chain(failure).boxed())
}

/// Writes a backup with everything in the log of the stopped node whose data is in `folder`.
pub(crate) fn export(folder: &Path, file: &Path) -> anyhow::Result<()> {
    let scratch = tempfile::tempdir().context("cannot create a temporary folder")?;
    let mut replica = Replica::new();
    let last = service::export(folder, scratch.path(), &BTreeSet::new(), &mut replica)?;
    let store = replica.into_store();
    save(&store, file).with_context(|| format!("cannot write {}", file.display()))?;
    println!("Exported term {}, index {}, revision {}", last.term, last.index, store.revision());
    Ok(())
}

/// Reads and checks a backup, and returns the snapshot with which a new cluster starts.
pub(crate) fn read(file: &Path) -> anyhow::Result<Vec<u8>> {
    let name = file.display();
    let mut snapshot = fs::read(file).with_context(|| format!("cannot read {name}"))?;
    let checksum = snapshot.split_off(snapshot.len().saturating_sub(CHECKSUM_BYTES));
    ensure!(checksum == *Sha256::digest(&snapshot), "{name} is damaged or incomplete");
    Store::decode(&snapshot).with_context(|| format!("cannot restore {name}"))?;
    Ok(snapshot)
}

/// Writes a backup durably. It never replaces a file, which could be a better backup.
fn save(store: &Store, path: &Path) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    write(store, |chunk| file.write_all(&chunk))?;
    file.sync_all()?;
    // The file's name is durable only once its folder has been synced.
    let path = path.canonicalize()?;
    File::open(path.parent().expect("a file is in a folder"))?.sync_all()
}

/// Encodes a backup, and passes it to `send` in chunks.
fn write<E>(store: &Store, mut send: impl FnMut(Vec<u8>) -> Result<(), E>) -> Result<(), E> {
    let mut checksum = Sha256::new();
    let mut chunk = Vec::new();
    let mut length = 0;
    for piece in store.encode() {
        length += piece.len();
        chunk.extend_from_slice(&piece);
        if chunk.len() >= CHUNK_BYTES {
            checksum.update(&chunk);
            send(take(&mut chunk))?;
        }
    }
    let padding = length.next_multiple_of(ALIGNMENT_BYTES) - length;
    chunk.resize(chunk.len() + padding, 0);
    checksum.update(&chunk);
    chunk.extend_from_slice(&checksum.finalize());
    send(chunk)
}
