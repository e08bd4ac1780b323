//! Judges the exercise `log-writer`: every line must have been written, in order, by the time
//! `close` returns.
//!
//! The runner compiles this file with the reader's `log_writer.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::{Arc, mpsc};

use exercises::{Judge, Tally, take_time};

use super::log_writer::Logger;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "writer";
    judge.check("`main` logs two lines, and closes the logger.", || {
        let written = Arc::new(Tally::default());
        let count = Arc::clone(&written);
        let logger = Logger::start(move |line| {
            take_time();
            let number = count.increment();
            assert!(line == format!("line {number}"), "{line} is out of order");
        });

        logger.log("line 1".to_owned());
        logger.log("line 2".to_owned());
        logger.close();

        assert!(written.get() == 2, "{} of 2 lines are written", written.get());
    });

    judge.check("`main` logs a line, and waits for the writer before it closes.", || {
        let (sender, written) = mpsc::sync_channel(0);
        let logger = Logger::start(move |line| sender.send(line).unwrap());
        logger.log(String::new());
        assert!(written.recv().is_ok(), "an empty line is not written");
        logger.close();
    });
}
