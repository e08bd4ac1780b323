//! Runs the test scenarios of one exercise under many thread schedules, and writes the result to a
//! file for the runner.

use std::{fs, io, process, thread};

use crate::report::{Failure, REPORT_FILE, RUN_MARKER, Report};

/// Checks scenarios one after the other, until one of them fails.
#[derive(Debug)]
pub struct Judge {
    /// The maximum number of preemptions per schedule in later calls of [`check`](Self::check). It
    /// is 2 at first. Lower it before a large scenario, to keep the check fast.
    pub preemptions: usize,
    /// The name that traces use for the threads that the exercise spawns itself, such as `worker`.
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
    // Exit when stdin closes, which means that the runner has ended. Otherwise an endless loop in
    // the reader's code would keep running after the runner is killed.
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
