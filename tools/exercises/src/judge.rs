//! Runs the test scenarios of one exercise under many thread schedules, and writes the result to a
//! file for the runner.

use std::sync::Arc;
use std::{fs, io, process, thread};

use crate::faults::{self, Fault};
use crate::report::{Failure, REPORT_FILE, RUN_MARKER, Report};
use crate::runtime;

const SPURIOUS_WAKEUPS_TEXT: &str =
    "A `Condvar` may wake a thread without a notification, which is called a spurious wakeup.";

type Scenario = Arc<dyn Fn() + Send + Sync>;

/// Checks scenarios one after the other, until one of them fails.
#[derive(Debug)]
pub struct Judge {
    /// The maximum number of preemptions per schedule in later calls of [`check`](Self::check). It
    /// is 2 at first. Lower it before a large scenario, to keep the check fast.
    pub preemptions: usize,
    /// The name that traces use for the threads that the exercise spawns itself, such as `worker`.
    pub spawned_threads: &'static str,
    /// Whether a scenario in which a thread waits on a `Condvar` is repeated with spurious wakeups.
    /// It is true at first.
    pub has_spurious_wakeups: bool,
    file: &'static str,
    schedules: usize,
    failure: Option<Failure>,
}

impl Judge {
    /// Runs a scenario under every schedule within the bound. It fails by panicking or deadlocking.
    ///
    /// The reader sees `description` above the trace and the message of the panic below it, but not
    /// the scenario's code.
    pub fn check(&mut self, description: &str, scenario: impl Fn() + Send + Sync + 'static) {
        let scenario: Scenario = Arc::new(scenario);
        self.search(description, Arc::clone(&scenario), None);
        if faults::take_has_yielded() {
            self.search(description, Arc::clone(&scenario), Some(Fault::LongWaits));
        }

        // This comes last, so that the reader first sees the bug that the exercise is about.
        let has_waited = faults::take_has_waited();
        if has_waited && self.has_spurious_wakeups {
            let description = format!("{description} {SPURIOUS_WAKEUPS_TEXT}");
            self.search(&description, scenario, Some(Fault::SpuriousWakeups));
        }
    }

    fn search(&mut self, description: &str, scenario: Scenario, fault: Option<Fault>) {
        if self.failure.is_some() {
            return;
        }
        let preemptions = match fault {
            None => self.preemptions,
            // A spurious wakeup takes the place of a preemption.
            Some(Fault::SpuriousWakeups) => self.preemptions.saturating_sub(1),
            // Spinning on a lock that is held for only a few steps is allowed.
            Some(Fault::LongWaits) => 0,
        };
        let result = interleave::try_holds(preemptions, move || {
            println!("{RUN_MARKER}");
            faults::start_run(fault);
            runtime::start_run();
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

    let mut judge = Judge {
        preemptions: 2,
        spawned_threads: "thread",
        has_spurious_wakeups: true,
        file,
        schedules: 0,
        failure: None,
    };
    scenarios(&mut judge);
    let report = match judge.failure {
        None => Report::Passes { schedules: judge.schedules },
        Some(failure) => Report::Fails(failure),
    };
    let bytes = borsh::to_vec(&report).expect("writing to a vector does not fail");
    fs::write(REPORT_FILE, bytes).expect("the report can be written");
}
