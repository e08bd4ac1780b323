//! Cuts the power at every fsync, and keeps only what the program has really synced.

use std::path::Path;
use std::time::Duration;

use disk_faults::{Files, Recorder};
use raft_cluster::disk::Folder;
use raft_cluster::membership::Membership;
use raft_cluster::service::{Options, Service};
use raft_cluster::{Disk, HardState, Index, Machine, Position, Save, Snapshot, Stored, Tail};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::{SMALL_SEGMENTS, commands};

const TIMEOUT: Duration = Duration::from_mins(1);

fn recover(files: &Files) -> Stored {
    let directory = files.to_directory();
    let opened = Folder::open_with(directory.path(), &SMALL_SEGMENTS);
    let (_, stored) = opened.unwrap_or_else(|error| panic!("{error}: {files:?}"));
    stored
}

/// Writes a save, and checks that every crash since the previous one leaves all of it or nothing.
fn write(recorder: &Recorder, folder: &mut Folder, model: &mut Stored, save: Save) {
    let before = model.clone();
    folder.write(&save).unwrap();
    model.apply(save);

    for files in recorder.take_crashes() {
        let stored = recover(&files);
        assert!(stored == before || stored == *model, "{files:?} contains {stored:?}");
    }
    assert!(recover(&recorder.durable()) == *model, "the save was not durable");
}

/// Released segments must not be mistaken for lost ones, wherever a crash interrupts a snapshot or
/// the deletion of the segments before it.
#[test]
fn a_folder_survives_a_power_loss_at_every_step_of_a_snapshot_and_a_compaction() {
    let recorder = Recorder::start();
    let (mut folder, mut model) = Folder::open_with(recorder.path(), &SMALL_SEGMENTS).unwrap();
    let mut next = 1;

    for term in 1..=2 {
        let hard_state = Some(HardState { term, vote: Some(2) });
        write(&recorder, &mut folder, &mut model, Save { hard_state, ..Save::default() });

        // The snapshot is written in three pieces, with other saves between them.
        let snapshot = Snapshot {
            last: Position { term: 1, index: next },
            members: Membership::new(1..=3).into(),
            bytes: vec![9; 600 << 10].into(),
        };
        while !folder.prepare(&snapshot).unwrap() {
            let tail = Some(Tail { from: next, entries: commands(5) });
            write(&recorder, &mut folder, &mut model, Save { tail, ..Save::default() });
            next += 5;
        }
        let from = snapshot.last.index + 1;
        let tail = Some(Tail { from, entries: commands((next - from) as usize) });
        let save = Save { snapshot: Some(snapshot), tail, ..Save::default() };
        write(&recorder, &mut folder, &mut model, save);

        // Each of these writes begins a segment, and deletes at most one.
        for _ in 0..4 {
            let tail = Some(Tail { from: next, entries: commands(30) });
            write(&recorder, &mut folder, &mut model, Save { tail, ..Save::default() });
            next += 30;
        }
    }
    let second_segment = recorder.path().join("00000000000000000002.wal");
    assert!(!second_segment.exists(), "the first snapshot has not been deleted");
}

/// Counts its commands.
struct Counter(u8);

impl Machine for Counter {
    type Answer = u8;

    fn apply(&mut self, _: Index, _: &[u8]) -> u8 {
        self.0 += 1;
        self.0
    }

    fn snapshot(&self) -> Vec<u8> {
        vec![self.0]
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = snapshot[0];
    }
}

/// Starts a cluster of one node, runs one command, and returns the node and the new count.
async fn start_and_count(root: &Path) -> (Service<Counter>, u8) {
    let mut options = Options::new(1, root.join("parent/data"), "127.0.0.1:0".parse().unwrap());
    options.founders = [(1, "127.0.0.1:1".to_owned())].into();
    options.request_timeout = TIMEOUT;
    let service = Service::start(options, Counter(0)).unwrap();
    timeout(TIMEOUT, service.caught_up()).await.unwrap().unwrap();
    let count = timeout(TIMEOUT, service.propose(b"count")).await.unwrap().unwrap();
    (service, count)
}

/// This fails without the sync of the identity file, of the data folder, or of that folder's parents.
#[tokio::test]
async fn a_service_syncs_everything_in_its_folder() {
    let recorder = Recorder::start();
    let (service, _) = start_and_count(recorder.path()).await;
    let after_power_loss = recorder.durable().to_directory();
    service.shutdown().await;
    drop(service);
    // This is the one file that a node can do without.
    std::fs::remove_file(recorder.path().join("parent/data/applied")).unwrap();

    // The node's threads may still be closing their files.
    let everything_is_synced = async {
        while recorder.durable() != Files::read(recorder.path()) {
            yield_now().await;
        }
    };
    timeout(TIMEOUT, everything_is_synced).await.expect("something was not synced");

    let (service, count) = start_and_count(after_power_loss.path()).await;
    assert_eq!(count, 2, "the first command was lost");
    service.shutdown().await;
}
