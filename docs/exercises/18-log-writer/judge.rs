use std::sync::Arc;

use exercises::{Judge, Tally, take_time};

use super::log_writer::Logger;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "writer";
    judge.check("`main` logs two lines, and closes the logger.", || {
        let written = Arc::new(Tally::default());
        let count = Arc::clone(&written);
        let logger = Logger::start(move |line| {
            take_time();
            assert!(line == format!("line {}", count.increment()), "{line} is out of order");
        });
        logger.log("line 1".to_owned());
        logger.log("line 2".to_owned());
        logger.close();
        assert!(written.get() == 2, "{} of 2 lines are written", written.get());
    });
}
