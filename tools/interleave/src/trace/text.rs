//! Lays out a trace as text, with a column for each thread.
//!
//! ```text
//! lib.rs:17  main let seat = *free.lock().unwrap().last()?;
//!            main ---- preempted ----
//! lib.rs:18      T1   free.lock().unwrap().pop();
//! ```

use std::collections::BTreeSet;

use super::step::{Event, Step};
use crate::source::Location;

/// A trace with more steps than this is shortened.
const MAX_STEPS: usize = 32;

/// How many steps a shortened trace keeps on each side of an important one.
const CONTEXT: usize = 3;

const COLUMN_WIDTH: usize = 4;

/// If there are many threads, their columns are made narrower to start within this many spaces.
const MAX_INDENT: usize = 32;

/// The threads that have a column.
pub(crate) struct Columns(BTreeSet<usize>);

impl Columns {
    pub(crate) fn new(threads: impl Iterator<Item = usize>) -> Self {
        Self(threads.collect())
    }

    /// Returns the spaces that move a line into the column of this thread.
    pub(crate) fn indent(&self, thread: usize) -> String {
        let width = (MAX_INDENT / self.0.len().max(1)).clamp(1, COLUMN_WIDTH);
        " ".repeat(width * self.0.range(..thread).count())
    }
}

/// Returns one line per row, which starts with what `margin` says about the step's location. A row
/// that is `None` stands for omitted steps.
pub(crate) fn render(rows: &[Option<&Step>], margin: impl Fn(&Location) -> String) -> String {
    let margin = |step: &Step| shown_location(step).map(&margin).unwrap_or_default();
    let width = rows.iter().flatten().map(|step| margin(step).len()).max().unwrap_or(0);
    let columns = Columns::new(rows.iter().flatten().map(|step| step.thread));

    let mut text = String::new();
    for (index, row) in rows.iter().enumerate() {
        let Some(step) = row else {
            text += &format!("{:width$}  ... steps omitted\n", "");
            continue;
        };
        let label = columns.indent(step.thread) + &step.name;
        let label_width = label.len().next_multiple_of(COLUMN_WIDTH);
        let is_last = index + 1 == rows.len();
        let body = body(step, is_last);
        text += &format!("{:width$}  {label:label_width$} {body}\n", margin(step));
    }
    text
}

/// Joins the lines of a message, such as that of `assert_eq!`, with commas.
pub(crate) fn one_line(message: &str) -> String {
    message.lines().map(str::trim).collect::<Vec<_>>().join(", ")
}

/// A preemption is shown without its line, because that line has not run yet.
fn shown_location(step: &Step) -> Option<&Location> {
    step.location.as_ref().filter(|_| !step.event.is_preemption())
}

/// Returns the text after the thread's name: the code, and a comment that describes the event.
fn body(step: &Step, is_last: bool) -> String {
    let remark = one_line(&step.event.to_string());
    match (shown_location(step), &step.event) {
        (_, event) if event.is_preemption() => format!("---- {remark} ----"),
        (None, _) => format!("// {remark}"),
        (Some(location), Event::Runs) => location.code.clone(),
        // The message of the fatal panic follows in the next line.
        (Some(location), Event::Panics(_)) if is_last => location.code.clone(),
        (Some(location), _) => format!("{}  // {remark}", location.code),
    }
}

/// Leaves out the middle of long stretches, so that a loop does not hide where to look. `None`
/// stands for omitted steps.
pub(crate) fn shorten(steps: &[Step]) -> Vec<Option<&Step>> {
    let mut is_kept = vec![steps.len() <= MAX_STEPS; steps.len()];
    for (index, step) in steps.iter().enumerate() {
        let is_important = index == 0
            || index + 1 == steps.len()
            || step.event.is_preemption()
            || matches!(step.event, Event::Panics(_) | Event::WaitsForever(_));
        if is_important {
            let start = index.saturating_sub(CONTEXT);
            let end = steps.len().min(index + CONTEXT + 1);
            is_kept[start..end].fill(true);
        }
    }

    // Each stretch of omitted steps becomes one row.
    let rows = steps.iter().zip(is_kept).map(|(step, is_kept)| is_kept.then_some(step));
    let mut rows: Vec<_> = rows.collect();
    rows.dedup_by(|next, previous| next.is_none() && previous.is_none());
    rows
}
