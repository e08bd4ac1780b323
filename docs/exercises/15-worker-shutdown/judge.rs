//! Judges the exercise `worker-shutdown`: `shut_down` must return, but only after every submitted
//! job has run.
//!
//! The runner compiles this file with the reader's `worker_shutdown.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::sync::{Arc, mpsc};

use exercises::{Judge, Tally, take_time};

use super::worker_shutdown::Worker;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "worker";
    judge.check("`main` submits two jobs, and shuts the worker down.", || {
        let worker = Worker::start();
        let finished = Arc::new(Tally::default());
        for _ in 0..2 {
            let finished = Arc::clone(&finished);
            worker.submit(Box::new(move || {
                take_time();
                finished.increment();
            }));
        }

        worker.shut_down();

        assert!(finished.get() == 2, "`shut_down` returns after {} of 2 jobs", finished.get());
    });

    judge.check("`main` submits a job, and waits for its message before the shutdown.", || {
        let worker = Worker::start();
        let (sender, receiver) = mpsc::sync_channel(0);
        worker.submit(Box::new(move || sender.send(()).unwrap()));
        receiver.recv().unwrap();
        worker.shut_down();
    });
}
