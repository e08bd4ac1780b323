//! The result of checking an exercise, which a judge writes to a file and the runner displays.
//!
//! A judge is the program that runs the reader's code under many schedules. If one of them fails,
//! the checker's trace is translated here into a shorter one that has only the lines of the
//! reader's file.

use std::collections::HashMap;

use borsh::{BorshDeserialize, BorshSerialize};
use interleave::Schedule;
use interleave::trace::{self, Event, Wait};

/// The file into which a judge writes its [`Report`].
pub const REPORT_FILE: &str = "report";

/// A judge prints this before every run, so that the runner can find the output of the last one.
pub const RUN_MARKER: &str = "-- the judge starts a run --";

/// A note that starts with this says what its thread waits for from now on, and is not shown.
pub(crate) const WAIT_MARKER: &str = "waits: ";

/// This note ends the effect of a [`WAIT_MARKER`], and is not shown either.
pub(crate) const END_OF_WAIT_MARKER: &str = "-- the wait has ended --";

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
            keep_the_start(&mut steps);
        } else {
            keep_both_ends(&mut steps);
        }

        let conclusion = conclusion(schedule.message(), &trace, &names);
        Self { scenario: scenario.to_owned(), steps, conclusion }
    }
}

/// Shortens the trace of a run that does not end.
fn keep_the_start(steps: &mut Vec<Step>) {
    steps.truncate(STEPS_AT_EACH_END);
    steps.push(Step { remark: "and so on".to_owned(), ..Step::default() });
}

/// Replaces the middle of a long trace with a remark, if that makes it shorter.
fn keep_both_ends(steps: &mut Vec<Step>) {
    let middle = STEPS_AT_EACH_END..steps.len().saturating_sub(STEPS_AT_EACH_END);
    if middle.len() > 1 {
        let remark = format!("{} steps are not shown", middle.len());
        steps.splice(middle, [Step { remark, ..Step::default() }]);
    }
}

/// Names the threads that the checker could only number.
struct Names<'a> {
    /// The checker's name for each thread. It calls an unnamed thread `T` and its index, as in
    /// `T2`.
    threads: &'a [String],
    /// What to call the unnamed threads instead, such as `worker`.
    spawned: &'a str,
}

impl Names<'_> {
    /// Returns the name that the reader sees. A named thread keeps its name. An unnamed one becomes
    /// `worker` if it is the only one, and otherwise `worker-1`, `worker-2` and so on.
    fn of(&self, thread: &str) -> String {
        let threads = self.threads.iter().enumerate();
        let unnamed: Vec<_> = threads.filter(|(id, name)| **name == format!("T{id}")).collect();
        match unnamed.iter().position(|(_, name)| *name == thread) {
            None => thread.to_owned(),
            Some(_) if unnamed.len() == 1 => self.spawned.to_owned(),
            Some(index) => format!("{}-{}", self.spawned, index + 1),
        }
    }

    /// Renames the threads that a wait mentions, which are the holders of a lock.
    fn rename_holders(&self, wait: &Wait) -> Wait {
        match wait {
            Wait::Lock(holders) => Wait::Lock(holders.iter().map(|name| self.of(name)).collect()),
            _ => wait.clone(),
        }
    }
}

/// Keeps the steps in the reader's file, the preemptions and the judge's notes.
fn translate(trace: &[trace::Step], names: &Names<'_>) -> Vec<Step> {
    let mut translation = Translation { names, wait_reasons: HashMap::new(), steps: Vec::new() };
    for step in trace {
        match &step.event {
            Event::Note(note) => translation.add_note(step, note),
            event if event.is_preemption() => translation.add_remark(step),
            _ => translation.add_line(step),
        }
    }
    translation.steps
}

/// The part of a trace that has been translated so far.
struct Translation<'a> {
    names: &'a Names<'a>,
    /// What the threads wait for according to their [`WAIT_MARKER`]s, by their numbers.
    wait_reasons: HashMap<usize, String>,
    steps: Vec<Step>,
}

impl Translation<'_> {
    /// Shows one of the judge's notes, unless it only marks the start or the end of a wait.
    fn add_note(&mut self, step: &trace::Step, note: &str) {
        if let Some(reason) = note.strip_prefix(WAIT_MARKER) {
            self.wait_reasons.insert(step.thread, reason.to_owned());
        } else if note == END_OF_WAIT_MARKER {
            self.wait_reasons.remove(&step.thread);
        } else {
            self.add_remark(step);
        }
    }

    /// Shows a step without any code.
    fn add_remark(&mut self, step: &trace::Step) {
        self.steps.push(Step {
            thread: self.names.of(&step.name),
            remark: step.event.to_string(),
            is_preemption: step.event.is_preemption(),
            ..Step::default()
        });
    }

    /// Shows a step with its code, if that is in the reader's file.
    fn add_line(&mut self, step: &trace::Step) {
        let Some(location) = &step.location else { return };
        let new = Step {
            thread: self.names.of(&step.name),
            line: Some(location.line),
            code: location.code.clone(),
            remark: self.remark(step),
            is_preemption: false,
        };

        let only_runs = matches!(step.event, Event::Runs | Event::Starts(_) | Event::Continues(_));
        let last_in_same_line =
            self.steps.last_mut().filter(|last| last.thread == new.thread && last.line == new.line);
        match last_in_same_line {
            // The line was just shown, and there is nothing new to say about it.
            Some(_) if only_runs => {}
            // A thread that runs a line and then blocks in it, for example, needs only one step.
            Some(last) if last.remark.is_empty() => *last = new,
            _ => self.steps.push(new),
        }
    }

    /// Returns the comment next to a line of code, if it needs one.
    fn remark(&self, step: &trace::Step) -> String {
        match &step.event {
            Event::Runs | Event::Starts(_) => String::new(),
            Event::Continues(_) => "continues".to_owned(),
            Event::Panics(_) => "panics".to_owned(),
            Event::Waits(wait) => format!("waits {}", self.reason(step.thread, wait)),
            Event::WaitsForever(wait) => {
                format!("waits forever {}", self.reason(step.thread, wait))
            }
            event => event.to_string(),
        }
    }

    /// Says what a thread waits for, in the judge's words if it has given any.
    fn reason(&self, thread: usize, wait: &Wait) -> String {
        match self.wait_reasons.get(&thread) {
            Some(reason) => reason.clone(),
            None => self.names.rename_holders(wait).to_string(),
        }
    }
}

/// Says what went wrong: which of the reader's threads block forever, or else the checker's
/// `message`.
fn conclusion(message: &str, trace: &[trace::Step], names: &Names<'_>) -> String {
    // The judge's own threads are blocked too, but only because they wait for these.
    let blocked: Vec<_> = trace
        .iter()
        .filter(|step| matches!(step.event, Event::WaitsForever(_)) && step.location.is_some())
        .map(|step| names.of(&step.name))
        .collect();
    match &blocked[..] {
        [] if message.starts_with(ENDLESS) => {
            "a loop never ends, or it keeps the CPU busy instead of waiting".to_owned()
        }
        [] => message.to_owned(),
        [thread] => format!("{thread} blocks forever"),
        [others @ .., last] => format!("{} and {last} block forever", others.join(", ")),
    }
}
