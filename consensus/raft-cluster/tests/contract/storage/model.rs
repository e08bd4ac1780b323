//! Applies random saves to a folder and to a model in memory, and compares the two after restarts.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample;
use raft_cluster::disk::Folder;
use raft_cluster::log::{Entry, Payload};
use raft_cluster::membership::{Change, Membership};
use raft_cluster::{Disk, HardState, Index, NodeId, Position, Save, Snapshot, Stored, Tail};
use tempfile::TempDir;

use super::{SMALL_SEGMENTS, write_entries};

#[derive(Debug, Clone)]
enum Step {
    Vote {
        term_increase: u64,
        vote: Option<NodeId>,
    },
    /// Removes up to `remove` entries from the end of the log, and appends one entry per body.
    Append {
        remove: u64,
        bodies: Vec<Vec<u8>>,
    },
    /// Installs a leader's snapshot, which reaches `gap + 1` entries beyond the log.
    Install {
        gap: u64,
        bytes: Vec<u8>,
    },
    /// Takes a snapshot at one of the entries.
    Compact {
        entry: sample::Index,
        bytes: Vec<u8>,
    },
    Reopen,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let bytes = |max_length| vec(any::<u8>(), 0..max_length);
    let vote = (0..5_u64, proptest::option::of(1..=NodeId::MAX))
        .prop_map(|(term_increase, vote)| Step::Vote { term_increase, vote });
    let append = (0..6_u64, vec(bytes(200), 0..12))
        .prop_map(|(remove, bodies)| Step::Append { remove, bodies });
    let install = (0..4_u64, bytes(3000)).prop_map(|(gap, bytes)| Step::Install { gap, bytes });
    let compact = (any::<sample::Index>(), bytes(3000))
        .prop_map(|(entry, bytes)| Step::Compact { entry, bytes });
    vec(
        prop_oneof![2 => vote, 8 => append, 1 => install, 2 => compact, 2 => Just(Step::Reopen)],
        1..60,
    )
}

/// Returns a plain membership for even numbers, and one with a learner for odd numbers.
fn membership(number: u64) -> Arc<Membership> {
    let founders = Membership::new(1..=3);
    if number.is_multiple_of(2) {
        return Arc::new(founders);
    }
    Arc::new(founders.changed(Change::Learner(number % 4 + 1)).unwrap())
}

/// Turns random bytes into any kind of payload.
fn payload(body: Vec<u8>) -> Payload {
    match body.len() {
        0 => Payload::Empty,
        length if length % 7 == 0 => Payload::Membership(membership(length as u64)),
        _ => Payload::Command(body.into()),
    }
}

/// Returns the save that performs a step on the model, or `None` if it writes nothing.
fn save_for(step: Step, model: &Stored) -> Option<Save> {
    let last = last_position(model);
    match step {
        Step::Vote { term_increase, vote } => {
            let term = model.hard_state.term.max(1) + term_increase;
            Some(Save { hard_state: Some(HardState { term, vote }), ..Save::default() })
        }
        Step::Append { remove, bodies } => {
            let from = last.index + 1 - remove.min(model.entries.len() as u64);
            let term = model.hard_state.term.max(last.term).max(1);
            let entries = bodies.into_iter().map(|body| Entry { term, payload: payload(body) });
            Some(Save {
                hard_state: Some(HardState { term, ..model.hard_state }),
                tail: Some(Tail { from, entries: entries.collect() }),
                ..Save::default()
            })
        }
        Step::Install { gap, bytes } => {
            let last = Position { term: last.term.max(1), index: last.index + 1 + gap };
            Some(snapshot_save(last, bytes, Vec::new()))
        }
        Step::Compact { entry, bytes } if !model.entries.is_empty() => {
            let offset = entry.index(model.entries.len());
            let index = model.base() + 1 + offset as Index;
            let last = Position { term: model.entries[offset].term, index };
            Some(snapshot_save(last, bytes, model.entries[offset + 1..].to_vec()))
        }
        Step::Compact { .. } | Step::Reopen => None,
    }
}

fn snapshot_save(last: Position, bytes: Vec<u8>, later_entries: Vec<Entry>) -> Save {
    Save {
        snapshot: Some(Snapshot { last, members: membership(last.index), bytes: bytes.into() }),
        tail: Some(Tail { from: last.index + 1, entries: later_entries }),
        ..Save::default()
    }
}

fn last_position(stored: &Stored) -> Position {
    let base = stored.snapshot.as_ref().map(|snapshot| snapshot.last).unwrap_or_default();
    let term = stored.entries.last().map_or(base.term, |entry| entry.term);
    Position { term, index: base.index + stored.entries.len() as Index }
}

fn open_and_compare(directory: &TempDir, model: &Stored) -> Folder {
    let (folder, stored) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    assert_eq!(&stored, model);
    folder
}

#[test]
fn a_tail_without_entries_truncates_the_log() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    write_entries(&mut folder, 1, 10);
    write_entries(&mut folder, 5, 0);
    drop(folder);
    let (_, stored) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    assert_eq!(stored.entries.len(), 4);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_reopened_folder_matches_the_model(steps in steps()) {
        let directory = TempDir::new().unwrap();
        let mut model = Stored::default();
        let mut folder = open_and_compare(&directory, &model);
        for step in steps {
            if matches!(step, Step::Reopen) {
                drop(folder);
                folder = open_and_compare(&directory, &model);
            } else if let Some(save) = save_for(step, &model) {
                folder.write(&save).unwrap();
                model.apply(save);
            }
        }
        drop(folder);
        open_and_compare(&directory, &model);
    }
}
