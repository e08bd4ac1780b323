//! Judges the exercise `backup`: the uploads must overlap, all of them must end before `back_up`
//! returns, and it must report one that fails or panics.
//!
//! The runner compiles this file with the reader's `backup.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use exercises::tokio_api::task::tasks_may_panic;
use exercises::{Judge, Tally, block_on, note, take_time};
use tokio::sync::Barrier;

use super::backup::back_up;

const FILES: usize = 3;

#[derive(Clone, Copy, PartialEq)]
enum Upload {
    Succeeds,
    Fails,
    Panics,
}

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "task";
    judge.preemptions = 1;
    judge.check("There are three uploads. None ends before all have started.", || {
        run(&[Upload::Succeeds; FILES]);
    });
    for (verb, upload) in [("fails", Upload::Fails), ("panics", Upload::Panics)] {
        for index in 0..FILES {
            let mut uploads = [Upload::Succeeds; FILES];
            uploads[index] = upload;
            judge.check(&format!("Upload {} of three {verb}.", index + 1), move || run(&uploads));
        }
    }
    judge.check("There is nothing to upload.", || run(&[]));
}

fn run(uploads: &[Upload]) {
    let count = uploads.len();
    let has_panic = uploads.contains(&Upload::Panics);
    if has_panic {
        tasks_may_panic();
    }
    let all_started = Arc::new(Barrier::new(count));
    let ended = Arc::new(Tally::default());
    let start = |(file, &upload)| {
        let all_started = Arc::clone(&all_started);
        let ended = Arc::clone(&ended);
        async move {
            note!("upload {file} starts");
            all_started.wait().await;
            take_time();
            ended.increment();
            let result = match upload {
                Upload::Succeeds => Ok(()),
                Upload::Fails => Err("disk full".to_owned()),
                Upload::Panics => {
                    note!("upload {file} panics");
                    panic!("a bug in the upload");
                }
            };
            note!("upload {file} ends with {result:?}");
            result
        }
    };
    let backup = back_up((1..).zip(uploads).map(start).collect());

    let result = if has_panic {
        let caught = catch_unwind(AssertUnwindSafe(|| block_on(backup)));
        caught.unwrap_or_else(|_| panic!("`back_up` panics instead of returning an error"))
    } else {
        block_on(backup)
    };

    let ended = ended.get();
    assert!(ended == count, "`back_up` returns when {ended} of {count} uploads have ended");
    let must_fail = has_panic || uploads.contains(&Upload::Fails);
    assert!(result.is_err() == must_fail, "`back_up` returns {result:?}");
}
