//! The texts for the terminal.

use std::io::{self, IsTerminal};
use std::{env, mem};

use exercises::report::{Failure, Step};

use crate::check::Verdict;
use crate::exercise::{Exercise, paragraphs, shown, without_task};

/// The first few exercises explain how to read a trace.
pub(crate) const LEGEND: &str = "\
How to read this: the checker runs one thread at a time, and tries the different orders in which \
they can take turns. Such an order is a schedule, and this one goes wrong. Each row is a line in \
which a thread uses shared state. A thread that is \"preempted\" is paused while others run, which \
the operating system can do at any moment.";
pub(crate) const EXERCISES_WITH_LEGEND: usize = 3;

const WIDTH: usize = 80;

const BOLD: &str = "1";
const DIM: &str = "2";
const RED: &str = "1;31";
const GREEN: &str = "1;32";
const THREAD_COLORS: [&str; 4] = ["36", "33", "35", "34"];

pub(crate) fn clear_screen() -> &'static str {
    if is_styled() { "\x1b[2J\x1b[H" } else { "\n" }
}

pub(crate) fn heading(exercise: &Exercise) -> String {
    let Exercise { number, name, title, .. } = exercise;
    let title = paint(BOLD, &format!("Exercise {number}, {name}: {title}"));
    let path = paint(BOLD, &shown(&exercise.path()));
    format!("{title}\n\n{}\nThe file to edit is {path}\n\n", prose(&exercise.task()))
}

pub(crate) fn verdict(exercise: &Exercise, verdict: &Verdict) -> String {
    match verdict {
        Verdict::Passes { schedules } => {
            let result =
                paint(GREEN, &format!("Solved: it passes under all {schedules} schedules."));
            format!("{result}\n\n{}", prose(&exercise.explanation))
        }
        Verdict::Fails { failure, output } => {
            let mut text = trace(&exercise.file_name(), failure) + &printed(output);
            if exercise.number <= EXERCISES_WITH_LEGEND {
                text += &format!("\n{}", paint(DIM, &prose(LEGEND)));
            }
            text
        }
        Verdict::DoesNotCompile(errors) => {
            let errors: Vec<_> = errors.iter().map(|error| &*error.text).collect();
            format!("{}\n\n{}\n", paint(RED, "It does not compile."), errors.join("\n\n"))
        }
        Verdict::Aborted { reason, output } => paint(RED, reason) + "\n" + &printed(output),
    }
}

pub(crate) fn hint(exercise: &Exercise, index: usize) -> String {
    let count = exercise.hints.len();
    let index = index.min(count - 1);
    prose(&format!("Hint {} of {count}: {}", index + 1, exercise.hints[index]))
}

pub(crate) fn solution(exercise: &Exercise) -> String {
    format!("{}\n\n{}", without_task(&exercise.solution), prose(&exercise.explanation))
}

pub(crate) fn list(exercises: &[Exercise], solved: &[bool]) -> String {
    let mut text = String::new();
    for (Exercise { number, name, title, .. }, is_solved) in exercises.iter().zip(solved) {
        let state = paint(GREEN, if *is_solved { "solved" } else { "      " });
        text += &format!("{number:2}  {name:16}  {state}  {title}\n");
    }
    let count = solved.iter().filter(|is_solved| **is_solved).count();
    text + &format!("\n{count} of {} are solved.\n", exercises.len())
}

/// Numbers the threads of a trace in the order of their first steps, to give each a color.
pub(crate) fn thread_index(failure: &Failure, thread: &str) -> usize {
    let mut earlier: Vec<_> = failure.steps.iter().map(|step| &step.thread).collect();
    earlier.truncate(earlier.iter().position(|name| *name == thread).unwrap_or(0));
    earlier.sort();
    earlier.dedup();
    earlier.len() % THREAD_COLORS.len()
}

fn trace(file: &str, failure: &Failure) -> String {
    let place = |step: &Step| step.line.map(|line| format!("{file}:{line}")).unwrap_or_default();
    let place_width = failure.steps.iter().map(|step| place(step).len()).max().unwrap_or(0);
    let name_width = failure.steps.iter().map(|step| step.thread.len()).max().unwrap_or(0);

    let mut text =
        paint(RED, "It fails in this scenario:") + "\n" + &prose(&failure.scenario) + "\n";
    for step in &failure.steps {
        let Step { thread, code, remark, .. } = step;
        let action = match step.line {
            _ if step.is_preemption => format!("---- {remark} ----"),
            None => format!("({remark})"),
            Some(_) if remark.is_empty() => code.clone(),
            Some(_) => format!("{code}  // {remark}"),
        };
        let color = THREAD_COLORS[thread_index(failure, thread)];
        let row = paint(color, &format!("{thread:name_width$}  {action}"));
        text += &format!("{:place_width$}  {row}\n", place(step));
    }
    text + &paint(RED, &format!("=> {}", failure.conclusion)) + "\n"
}

fn printed(output: &str) -> String {
    if output.is_empty() { String::new() } else { format!("\nIt printed:\n{output}\n") }
}

/// Wraps Markdown to the width of a terminal.
fn prose(markdown: &str) -> String {
    let mut lines = Vec::new();
    for paragraph in paragraphs(markdown) {
        let mut line = String::new();
        for word in paragraph.split_whitespace() {
            if line.is_empty() {
                word.clone_into(&mut line);
            } else if line.len() + 1 + word.len() <= WIDTH {
                line += &format!(" {word}");
            } else {
                lines.push(mem::replace(&mut line, word.to_owned()));
            }
        }
        lines.extend([line, String::new()]);
    }
    lines.join("\n")
}

fn paint(style: &str, text: &str) -> String {
    if is_styled() { format!("\x1b[{style}m{text}\x1b[0m") } else { text.to_owned() }
}

fn is_styled() -> bool {
    io::stdout().is_terminal() && env::var_os("NO_COLOR").is_none()
}
