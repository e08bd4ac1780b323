//! Judges the exercise `backup`: the uploads must overlap, all of them must end before `back_up`
//! returns, and it must report a failed one.
//!
//! The runner compiles this file with the reader's `backup.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::Arc;

use exercises::{Judge, Tally, block_on, note, take_time};
use tokio::sync::Barrier;

use super::backup::back_up;

const FILES: usize = 3;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "task";
    judge.preemptions = 1;
    judge.check("There are three uploads. None ends before all have started.", || run(None));
    for file in 1..=FILES {
        judge.check(&format!("Upload {file} of three fails."), move || run(Some(file)));
    }
}

fn run(failing_file: Option<usize>) {
    let all_started = Arc::new(Barrier::new(FILES));
    let ended = Arc::new(Tally::default());
    let upload = |file| {
        let all_started = Arc::clone(&all_started);
        let ended = Arc::clone(&ended);
        async move {
            note!("upload {file} starts");
            all_started.wait().await;
            take_time();
            let result =
                if failing_file == Some(file) { Err("disk full".to_owned()) } else { Ok(()) };
            note!("upload {file} ends with {result:?}");
            ended.increment();
            result
        }
    };

    let result = block_on(back_up((1..=FILES).map(upload).collect()));

    assert!(ended.get() == FILES, "`back_up` returns when {} of 3 uploads have ended", ended.get());
    assert!(result.is_err() == failing_file.is_some(), "`back_up` returns {result:?}");
}
