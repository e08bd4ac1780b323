//! Writes the trace of a failed run.

use std::time::Duration;

use crate::plan::Moment;
use crate::record::{Action, Event, Problem, Record};
use crate::stack::{Line, Stack, await_chain};

pub(crate) const NO_LINE_TABLES: &str = "\
Source lines are missing because debug information is off. The profile that you test with needs
`debug = \"line-tables-only\"` and `strip = false`. Check Cargo.toml and CARGO_PROFILE_DEV_DEBUG.";

const FORCED_YIELD: &str = "\
A forced yield can happen in production too: once a task has used up its cooperative
budget, tokio makes it yield at the next await, even if that is ready.";

const STALLED: &str = "\
A stalled future is still alive, but is no longer polled. It keeps its locks and its place
in any queue, as it does after another branch of a `select!` has won against `&mut future`.";

const PAUSED_CLOCK: &str = "\
The clock is paused. If the test was waiting for a socket or for another thread, this is
a false alarm: use `Checker::new().real_clock()`.";

/// Returns the stops and the problem in two columns, followed by notes that explain them.
pub(crate) fn render(record: &Record) -> String {
    let mut lines = Vec::new();
    let mut notes = Vec::new();
    for event in &record.events {
        lines.extend(chain_or_note(&event.stacks, &mut notes));
        if event.stop.budget.is_some() {
            notes.push(FORCED_YIELD);
        }
        if matches!(event.action, Some(Action::Stall)) {
            notes.push(STALLED);
        }
        lines.push(remark(&describe(event)));
    }

    match &record.problem {
        Some(Problem::Panic { location, message }) => {
            lines.push(Line { location: location.clone(), text: format!("panicked: {message}") });
            // On a paused clock, a timeout around real I/O expires at once.
            if record.paused && record.events.is_empty() {
                notes.push(PAUSED_CLOCK);
            }
        }
        Some(Problem::Idle) => {
            lines.extend(chain_or_note(&record.waiting_at, &mut notes));
            lines.push(remark("hangs here"));
            notes.push(PAUSED_CLOCK);
        }
        Some(Problem::Timeout(timeout)) => {
            lines.extend(chain_or_note(&record.waiting_at, &mut notes));
            lines.push(remark(&format!("hangs here (timed out after {timeout:?})")));
        }
        Some(Problem::BlockedThread(timeout)) => {
            lines.push(remark(&format!("blocks its thread (timed out after {timeout:?})")));
        }
        None => {}
    }

    let mut text = columns(&lines);
    notes.sort_unstable();
    notes.dedup();
    for note in notes {
        text += &format!("\n{note}\n");
    }
    text
}

/// Returns the awaits in these stacks. If they have no source lines, adds a note that says why.
fn chain_or_note(stacks: &[Stack], notes: &mut Vec<&str>) -> Vec<Line> {
    let chain = await_chain(stacks);
    if chain.is_empty() && !stacks.is_empty() {
        notes.push(NO_LINE_TABLES);
    }
    chain
}

fn describe(event: &Event) -> String {
    let forced = if event.stop.budget.is_some() { " (forced yield)" } else { "" };
    let action = match event.action {
        Some(Action::Cancel) => "cancelled",
        Some(Action::Stall) => "stalled",
        None => return format!("still waiting here{forced}"),
    };
    let moment = match event.stop.moment {
        Moment::BeforeFirstPoll => "before its first poll",
        Moment::Pending => "here",
        Moment::Waiting(Duration::ZERO) => "here, after other tasks ran",
        Moment::Waiting(time) => &format!("here, after waiting for {time:?}"),
        Moment::Woken => "here, just after it was woken",
        Moment::Late => "here, after it was woken and other tasks ran",
    };
    format!("{action} {moment}{forced}")
}

fn remark(text: &str) -> Line {
    Line { location: String::new(), text: format!("---- {text} ----") }
}

fn columns(lines: &[Line]) -> String {
    let width = lines.iter().map(|line| line.location.len()).max().unwrap_or(0);
    let mut text = String::new();
    for line in lines {
        let indented = line.text.replace('\n', &format!("\n{:width$}  ", ""));
        text += &format!("{:width$}  {indented}\n", line.location);
    }
    text
}
