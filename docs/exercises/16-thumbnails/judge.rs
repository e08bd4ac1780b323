//! Judges the exercise `thumbnails`: `make_thumbnails` must return the thumbnails of all photos in
//! order, however many there are.
//!
//! The runner compiles this file with the reader's `thumbnails.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, calm};

use super::thumbnails::make_thumbnails;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "worker";
    judge.preemptions = 1;
    judge.check("There are four photos.", || convert(4));
    judge.check("There is one photo.", || convert(1));
    judge.check("There are no photos.", || convert(0));
    judge.preemptions = 0;
    // `calm` explores only one schedule, which keeps this long scenario fast.
    judge.check("There are 200 photos.", || calm(|| convert(200)));
}

/// Checks the thumbnails of `count` photos.
fn convert(count: usize) {
    let photos: Vec<_> = (1..=count).map(|number| format!("{number}.jpg")).collect();
    let expected: Vec<_> = photos.iter().map(|photo| format!("small {photo}")).collect();

    let thumbnails = make_thumbnails(photos);

    assert!(thumbnails.len() == count, "it returns {} thumbnails", thumbnails.len());
    assert!(thumbnails == expected, "the thumbnails are not those of the photos, in order");
}
