//! Explores the scenarios of one exercise.

use std::{fs, io, process, thread};

use crate::report::{Failure, REPORT_FILE, RUN_MARKER, Report};

/// Checks scenarios one after the other, until one of them fails.
#[derive(Debug)]
pub struct Judge {
    /// The bound for the following scenarios. It is 2 at first, and a large scenario lowers it so
    /// that the reader does not wait.
    pub preemptions: usize,
    /// What traces call the threads that the exercise spawns itself.
    pub spawned_threads: &'static str,
    file: &'static str,
    schedules: usize,
    failure: Option<Failure>,
}

impl Judge {
    /// Runs a scenario under every schedule within the bound. It fails by panicking or deadlocking.
    ///
    /// The reader sees `description` above the trace and the message of the panic below it, but not
    /// the scenario's code.
    pub fn check(&mut self, description: &str, scenario: fn()) {
        if self.failure.is_some() {
            return;
        }
        let result = interleave::try_holds(self.preemptions, move || {
            println!("{RUN_MARKER}");
            scenario();
        });
        match result {
            Ok(schedules) => self.schedules += schedules,
            Err(schedule) => {
                let failure = Failure::new(description, &schedule, self.file, self.spawned_threads);
                self.failure = Some(failure);
            }
        }
    }
}

/// Judges the exercise in `file`, and writes the report into the current directory.
pub fn run(file: &'static str, scenarios: fn(&mut Judge)) {
    // The runner holds the other end of stdin. If it is killed, an endless loop must not live on.
    thread::spawn(|| {
        _ = io::copy(&mut io::stdin(), &mut io::sink());
        process::exit(1);
    });

    let mut judge =
        Judge { preemptions: 2, spawned_threads: "thread", file, schedules: 0, failure: None };
    scenarios(&mut judge);
    let report = match judge.failure {
        None => Report::Passes { schedules: judge.schedules },
        Some(failure) => Report::Fails(failure),
    };
    let bytes = borsh::to_vec(&report).expect("writing to a vector does not fail");
    fs::write(REPORT_FILE, bytes).expect("the report can be written");
}
