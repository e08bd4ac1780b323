//! What a judge tells the runner.

use borsh::{BorshDeserialize, BorshSerialize};
use interleave::Schedule;
use interleave::trace::{self, Event, Wait};

/// The file into which a judge writes its [`Report`].
pub const REPORT_FILE: &str = "report";

/// A judge prints this before every run, so that the runner can find the output of the last one.
pub const RUN_MARKER: &str = "-- the judge starts a run --";

/// A note that starts with this says what its thread waits for from now on, and is not shown.
pub(crate) const WAIT_MARKER: &str = "waits: ";

/// The checker's message for a run that does not end starts with this.
const ENDLESS: &str = "no end after";

/// A longer trace keeps this number of steps at its start and at its end.
const STEPS_AT_EACH_END: usize = 18;

/// The result of all scenarios of an exercise.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub enum Report {
    /// No scenario failed under any of this number of schedules.
    Passes { schedules: usize },
    /// The first scenario that failed.
    Fails(Failure),
}

/// A schedule under which a scenario fails.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub struct Failure {
    /// What the scenario does.
    pub scenario: String,
    /// The trace, in the lines of the reader's file.
    pub steps: Vec<Step>,
    /// What went wrong.
    pub conclusion: String,
}

/// One line of a trace.
#[derive(Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Step {
    /// The name of the thread.
    pub thread: String,
    /// The line that the thread runs. Preemptions and the judge's notes have none.
    pub line: Option<usize>,
    /// The code in that line.
    pub code: String,
    /// What happens, if the thread does more than run the line.
    pub remark: String,
    /// Whether this is a preemption, or a similar decision of the scheduler.
    pub is_preemption: bool,
}

impl Failure {
    pub(crate) fn new(scenario: &str, schedule: &Schedule, file: &str, spawned: &str) -> Self {
        let names = Names { threads: schedule.threads(), spawned };
        let trace = schedule.steps_in(file);
        let mut steps = translate(&trace, &names);
        if schedule.message().starts_with(ENDLESS) {
            steps.truncate(STEPS_AT_EACH_END);
            steps.push(Step { remark: "and so on".to_owned(), ..Step::default() });
        } else if steps.len() > 2 * STEPS_AT_EACH_END + 1 {
            let middle = STEPS_AT_EACH_END..steps.len() - STEPS_AT_EACH_END;
            let remark = format!("{} steps are not shown", middle.len());
            steps.splice(middle, [Step { remark, ..Step::default() }]);
        }
        let conclusion = conclusion(schedule.message(), &trace, &names);
        Self { scenario: scenario.to_owned(), steps, conclusion }
    }
}

/// Names the threads that the checker could only number.
struct Names<'a> {
    threads: &'a [String],
    spawned: &'a str,
}

impl Names<'_> {
    fn of(&self, thread: &str) -> String {
        let threads = self.threads.iter().enumerate();
        let unnamed: Vec<_> = threads.filter(|(id, name)| **name == format!("T{id}")).collect();
        match unnamed.iter().position(|(_, name)| *name == thread) {
            None => thread.to_owned(),
            Some(_) if unnamed.len() == 1 => self.spawned.to_owned(),
            Some(index) => format!("{}-{}", self.spawned, index + 1),
        }
    }

    fn describe(&self, wait: &Wait) -> String {
        match wait {
            Wait::Lock(holders) => {
                Wait::Lock(holders.iter().map(|holder| self.of(holder)).collect()).to_string()
            }
            _ => wait.to_string(),
        }
    }
}

/// Keeps the steps in the reader's file, the preemptions and the judge's notes.
fn translate(trace: &[trace::Step], names: &Names<'_>) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut reasons = vec![""; names.threads.len()];
    for trace::Step { thread, name, location, event } in trace {
        let reason = |wait| match reasons[*thread] {
            "" => names.describe(wait),
            reason => reason.to_owned(),
        };
        let remark = match event {
            Event::Note(note) if note.starts_with(WAIT_MARKER) => {
                reasons[*thread] = &note[WAIT_MARKER.len()..];
                continue;
            }
            Event::Runs | Event::Starts(_) => String::new(),
            Event::Continues(_) => "continues".to_owned(),
            Event::Panics(_) => "panics".to_owned(),
            Event::Waits(wait) => format!("waits {}", reason(wait)),
            Event::WaitsForever(wait) => format!("waits forever {}", reason(wait)),
            _ => event.to_string(),
        };
        let is_preemption = event.is_preemption();
        let mut step = Step { thread: names.of(name), remark, is_preemption, ..Step::default() };
        if !is_preemption && !matches!(event, Event::Note(_)) {
            let Some(location) = location else { continue };
            step.line = Some(location.line);
            step.code.clone_from(&location.code);
            // A line is shown once, unless something else happens in between.
            let is_same_line = |last: &Step| last.thread == step.thread && last.line == step.line;
            if matches!(event, Event::Runs | Event::Starts(_) | Event::Continues(_))
                && steps.last().is_some_and(is_same_line)
            {
                continue;
            }
            steps.pop_if(|last| is_same_line(last) && last.remark.is_empty());
        }
        steps.push(step);
    }
    steps
}

fn conclusion(message: &str, trace: &[trace::Step], names: &Names<'_>) -> String {
    // The judge's own threads are blocked too, but only because they wait for these.
    let blocked: Vec<_> = trace
        .iter()
        .filter(|step| matches!(step.event, Event::WaitsForever(_)) && step.location.is_some())
        .map(|step| names.of(&step.name))
        .collect();
    match &blocked[..] {
        [] if message.starts_with(ENDLESS) => {
            "a loop never ends, or it keeps the CPU busy instead of blocking or yielding".to_owned()
        }
        [] => message.to_owned(),
        [thread] => format!("{thread} blocks forever"),
        [others @ .., last] => format!("{} and {last} block forever", others.join(", ")),
    }
}
