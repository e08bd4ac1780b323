//! Judges the exercise `backup`: the uploads must overlap, all of them must end before `back_up`
//! returns, and it must report one that fails or panics.
//!
//! The runner compiles this file with the reader's `backup.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::Arc;

use exercises::{
    Judge, Tally, block_on, calm, catch_handler_panic, handler_panics, note, role, take_time,
    together, until_tasks_wait,
};
use tokio::sync::{Barrier, oneshot};

use super::backup::back_up;
use crate::require_send;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Upload {
    Succeeds,
    Fails,
    Panics,
}

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "task";
    judge.preemptions = 1;
    judge.check("There are three uploads. None ends before all have started.", || {
        run(&[Upload::Succeeds; 3]);
    });
    let endings = [Upload::Succeeds, Upload::Fails, Upload::Panics];
    for first in endings {
        judge.check(&format!("The only upload ends like this: {first:?}."), move || run(&[first]));
        for second in endings {
            for third in endings {
                let uploads = [first, second, third];
                judge.check(&format!("Three uploads end like this: {uploads:?}."), move || {
                    run(&uploads);
                });
            }
        }
    }
    judge.check("There is nothing to upload.", || run(&[]));
    for outcome in [Ok(()), Err(String::new())] {
        judge.check(&format!("One upload takes very long, and returns {outcome:?}."), move || {
            let (end, ended) = oneshot::channel();
            let uploads = vec![async { ended.await.unwrap() }];
            let backup = || {
                let result = block_on(require_send(back_up(uploads)));
                assert!(result.is_ok() == outcome.is_ok(), "`back_up` returns {result:?}");
            };
            let server = || {
                until_tasks_wait();
                _ = end.send(outcome.clone());
            };
            together([role("backup", backup), role("server", server)]);
        });
    }
    judge.preemptions = 0;
    judge.check("There are 70 uploads. All start, and then all fail.", || {
        calm(|| run(&[Upload::Fails; 70]));
    });
}

fn run(uploads: &[Upload]) {
    let count = uploads.len();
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
                Upload::Panics => handler_panics(&format!("upload {file}")),
            };
            note!("upload {file} ends with {result:?}");
            result
        }
    };
    let backup = back_up((1..).zip(uploads).map(start).collect());

    let caught = catch_handler_panic(|| block_on(backup));
    let result =
        caught.unwrap_or_else(|_| panic!("`back_up` panics instead of returning an error"));

    let ended = ended.get();
    assert!(ended == count, "`back_up` returns when {ended} of {count} uploads have ended");
    let must_fail = uploads.iter().any(|upload| *upload != Upload::Succeeds);
    assert!(result.is_err() == must_fail, "`back_up` returns {result:?}");
}
