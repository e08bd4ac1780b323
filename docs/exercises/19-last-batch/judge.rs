//! Judges the exercise `last-batch`: every row must be saved, a full batch must be saved without
//! delay, and no batch may be empty.
//!
//! The runner compiles this file with the reader's `last_batch.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::mpsc;

use exercises::{Judge, Signal, note, role, together};

use super::last_batch::save_in_batches;

pub(crate) fn scenarios(judge: &mut Judge) {
    for last in [4, 3, 8] {
        let description = format!(
            "An importer sends the rows 1 to {last}. After row 3, it waits until a batch is saved."
        );
        judge.check(&description, move || import(last));
    }
    judge.check("There are no rows.", || {
        let (_, rows) = mpsc::channel();
        save_in_batches(rows, |_| panic!("an empty batch is saved"));
    });
}

/// Sends the rows 1 to 3, waits until a batch is saved, and then sends the others up to `last`.
fn import(last: u32) {
    let (sender, receiver) = mpsc::channel();
    let saved = Signal::default();
    let mut batches = Vec::new();
    let save = |batch| {
        note!("saves {batch:?}");
        batches.push(batch);
        saved.set();
    };
    together([
        role("importer", || {
            for row in 1..=3 {
                sender.send(row).unwrap();
            }
            saved.wait("for the first batch");
            for row in 4..=last {
                sender.send(row).unwrap();
            }
            note!("closes the channel");
            drop(sender);
        }),
        role("batcher", || save_in_batches(receiver, save)),
    ]);
    let rows: Vec<_> = (1..=last).collect();
    assert!(rows.chunks(3).eq(&batches), "the saved batches are {batches:?}");
}
