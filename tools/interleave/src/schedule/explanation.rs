//! What `cargo interleave` prints for a failure: a trace that fits on two screens, the calls that
//! led to each preemption, and the futures that may be in a futurelock.
//!
//! A real test takes thousands of steps. Those that matter are near the places where a thread is
//! preempted, where it continues, and where the run fails. So the steps are ranked by their distance
//! from such a place, and the best ones are kept.

use super::{Failure, Schedule, futurelock};
use crate::record::{Action, Entry, Preemption};
use crate::source::{Location, Sources};
use crate::trace::{Event, Step, text};

/// The number of steps in a short trace, not counting the lines that stand for omitted ones.
const MAX_STEPS: usize = 48;

/// The full trace ends with at most this number of steps.
const MAX_FULL_STEPS: usize = 20_000;

/// Only the last this many preemptions get the steps around them, and their calls.
const MAX_PREEMPTIONS: usize = 3;

/// The number of callers that are shown for one place.
const MAX_CALLERS: usize = 8;

/// At most this number of tasks are suspected of a futurelock, with this number of futures each.
const MAX_SUSPECTS: usize = 2;

const FUTURELOCK_ADVICE: &str = "\
A future that is not polled keeps its locks and permits, and its place in a queue.
Keep polling it, drop it before the task waits, or spawn it as a task of its own.";

/// The trace of a failure, in two lengths. They are equal if nothing had to be omitted.
pub(crate) struct Explanation {
    pub(crate) short: String,
    pub(crate) full: String,
}

impl Schedule {
    pub(crate) fn explain(&self) -> Explanation {
        if self.log.is_empty() {
            let text = format!(
                "{}\nThere is no trace, because the run could not be recorded.",
                self.message
            );
            return Explanation { short: text.clone(), full: text };
        }

        let steps = self.steps();
        let ending = self.last_line() + &self.call_chains() + &self.futurelocks();
        let render = |is_kept: &[bool]| {
            text::render(&text::select(&steps, is_kept), Location::to_string, remark) + &ending
        };
        let first_shown = steps.len().saturating_sub(MAX_FULL_STEPS);
        let all: Vec<_> = (0..steps.len()).map(|index| index >= first_shown).collect();
        Explanation { short: render(&most_relevant(&steps)), full: render(&all) }
    }

    /// Lists the callers at the last preemptions and at a panic, where the trace shows only one line.
    fn call_chains(&self) -> String {
        let is_preempted = |action: &Action| {
            use Preemption::{Preempted, PreemptedAfterAtomic};
            matches!(action, Action::Preemption(Preempted | PreemptedAfterAtomic) | Action::Yields)
        };
        let preemptions = self.log.iter().filter(|entry| is_preempted(&entry.action));
        let mut places: Vec<_> =
            preemptions.rev().take(MAX_PREEMPTIONS).map(|entry| (entry, "was preempted")).collect();
        places.reverse();
        if let Failure::Panic { .. } = self.failure {
            places.extend(self.log.last().map(|entry| (entry, "failed")));
        }

        let mut sources = Sources::default();
        let mut text = String::new();
        for (entry, what) in places {
            let chain = sources.call_chain(&entry.stack);
            // A test that calls the function directly needs no explanation.
            if chain.len() <= 2 {
                continue;
            }
            text += &format!("\n\n{} {what} in these calls:", self.name_at(entry));
            text += &list_calls(&chain);
        }
        text
    }

    /// Names the futures that were woken and never polled, and says where their tasks wait instead.
    fn futurelocks(&self) -> String {
        let suspicions = match &self.failure {
            Failure::Deadlock { blocked } => futurelock::in_deadlock(&self.log, blocked),
            Failure::Panic { .. } => futurelock::before_panic(&self.log),
            Failure::Other => Vec::new(),
        };

        let mut text = String::new();
        for suspicion in suspicions.iter().take(MAX_SUSPECTS) {
            text += &format!("\n\nThis may be a futurelock in {}.", self.name_at(suspicion.entry));
            text += " A future was woken here, but is never polled again:";
            for (index, chain) in suspicion.stalled.iter().take(MAX_SUSPECTS).enumerate() {
                if index > 0 {
                    text += "\nThe same happened to a future here:";
                }
                text += &list_calls(chain);
            }
            text += "\nIts task waits here instead:";
            text += &list_calls(&suspicion.waiting);
        }
        if !text.is_empty() {
            text += &format!("\n{FUTURELOCK_ADVICE}");
        }
        text
    }

    /// Returns the name of the tokio task or else the thread that an entry of the log belongs to.
    fn name_at(&self, entry: &Entry) -> String {
        let earlier = self.log.iter().take_while(|other| !std::ptr::eq(*other, entry));
        let polls = earlier.filter_map(|other| match other.action {
            Action::Polls(task) if other.thread == entry.thread => Some(task),
            _ => None,
        });
        match polls.last().flatten() {
            Some(task) => format!("task {task}"),
            None => self.threads[entry.thread].clone(),
        }
    }
}

/// Lists a line and its callers, each after a line break.
fn list_calls(chain: &[Location]) -> String {
    let width = chain.iter().map(|call| call.to_string().len()).max().unwrap_or(0);
    let mut text = String::new();
    for (depth, call) in chain.iter().enumerate() {
        // The outer calls say what the thread was doing, so inner ones are left out.
        if depth == 0 || depth + MAX_CALLERS >= chain.len() {
            text += &format!("\n  {:width$}  {}", call.to_string(), call.code);
        }
    }
    text
}

/// Says at a preemption where the thread has stopped.
fn remark(step: &Step) -> Option<String> {
    let when = match step.event {
        Event::Preempted | Event::Yields => "before",
        Event::Deviation(_) => "at",
        Event::PreemptedAfterAtomic => "after",
        _ => return None,
    };
    let location = step.location.as_ref()?;
    Some(match location.call.as_str() {
        "" => format!("{when} {location}"),
        call => format!("{when} `{call}` in {location}"),
    })
}

/// Returns for each step whether a short trace shows it.
fn most_relevant(steps: &[Step]) -> Vec<bool> {
    let centers = centers(steps);
    let distance = |index: &usize| centers.iter().map(|center| center.abs_diff(*index)).min();
    let mut ranked: Vec<_> = (0..steps.len()).collect();
    ranked.sort_by_key(distance);

    let mut is_kept = vec![false; steps.len()];
    for index in ranked.into_iter().take(MAX_STEPS) {
        is_kept[index] = true;
    }
    is_kept
}

/// Returns the indices of the steps around which a trace is most informative.
fn centers(steps: &[Step]) -> Vec<usize> {
    let last_where = |is_wanted: fn(&Event) -> bool| {
        let indices = (0..steps.len()).rev().filter(move |index| is_wanted(&steps[*index].event));
        indices.take(MAX_PREEMPTIONS)
    };

    let mut centers = vec![steps.len().saturating_sub(1)];
    centers.extend(last_where(|event| matches!(event, Event::Panics(_))));
    // A run has few real preemptions once it is shrunk, but a spin loop can run out of turn often.
    for index in last_where(|event| event.is_preemption() && *event != Event::OutOfTurn) {
        centers.push(index);
        let continues = |later: &usize| steps[*later].thread == steps[index].thread;
        centers.extend((index + 1..steps.len()).find(continues));
    }
    centers.extend(last_where(|event| *event == Event::OutOfTurn).take(1));
    centers
}
