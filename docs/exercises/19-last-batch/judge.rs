//! Judges the exercise `last-batch`: every row must be saved, a full batch must be saved without
//! delay, and no batch may be empty.
//!
//! The runner compiles this file with the reader's `last_batch.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::mpsc;

use exercises::{Judge, Signal, note, role, together};

use super::last_batch::save_in_batches;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "An importer sends the rows 1 to 4. It sends row 4 only after the first batch is saved.",
        || {
            let batches = import(&[4]);
            assert!(batches == [&[1, 2, 3][..], &[4]], "the saved batches are {batches:?}");
        },
    );

    judge.check("An importer sends the rows 1 to 3.", || {
        let batches = import(&[]);
        assert!(batches == [[1, 2, 3]], "the saved batches are {batches:?}");
    });
}

/// Sends the rows 1 to 3, waits until a batch is saved, and then sends `later_rows`. Returns all
/// saved batches.
fn import(later_rows: &[u32]) -> Vec<Vec<u32>> {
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
            for row in later_rows {
                sender.send(*row).unwrap();
            }
            note!("closes the channel");
            drop(sender);
        }),
        role("batcher", || save_in_batches(receiver, save)),
    ]);
    batches
}
