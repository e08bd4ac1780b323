//! Tests of `Folder`, which stores a node's state in a write-ahead log.

mod compaction;
mod corruption;
mod damage;
mod model;
#[cfg(target_os = "linux")]
mod power_loss;

use raft_cluster::disk::Folder;
use raft_cluster::log::{Entry, Payload};
use raft_cluster::membership::Membership;
use raft_cluster::{Disk, HardState, Index, Position, Save, Snapshot, Tail, Term};

/// The segments are so small that most tests create and delete some.
const SMALL_SEGMENTS: wal::Options = wal::Options { segment_bytes: 4096, ..wal::Options::new(1) };

/// Returns `count` commands of 100 bytes each.
fn commands(count: usize) -> Vec<Entry> {
    vec![Entry { term: 1, payload: Payload::Command(vec![7; 100].into()) }; count]
}

fn write_entries(folder: &mut Folder, from: Index, count: usize) {
    let tail = Some(Tail { from, entries: commands(count) });
    folder.write(&Save { tail, ..Save::default() }).unwrap();
}

/// Writes a snapshot that replaces the whole log.
fn write_snapshot(folder: &mut Folder, index: Index, size: usize) {
    let snapshot = Snapshot {
        last: Position { term: 1, index },
        members: Membership::new(1..=3).into(),
        bytes: vec![9; size].into(),
    };
    folder.write(&Save { snapshot: Some(snapshot), ..Save::default() }).unwrap();
}

fn write_vote(folder: &mut Folder, term: Term) {
    let hard_state = Some(HardState { term, vote: Some(2) });
    folder.write(&Save { hard_state, ..Save::default() }).unwrap();
}
