//! Formats exercises and verdicts as text for the terminal. [`crate::page`] does the same in HTML.
//!
//! Every function returns a string, and the caller decides when to print it. Prose is wrapped to a
//! fixed width. Colors are used only if stdout is a terminal and `NO_COLOR` is not set, so output
//! that is piped to another program is plain text.

use std::collections::HashSet;
use std::env;
use std::io::{self, IsTerminal};

use exercises::report::{Failure, Step};

use crate::check::Verdict;
use crate::exercise::{Exercise, display_path, paragraphs, without_task};

/// Explains how to read a trace.
pub(crate) const LEGEND: &str = "\
How to read this: the checker runs one thread at a time, and tries the different orders in which \
they can take turns. Such an order is a schedule, and this one goes wrong. Each row is a line in \
which a thread uses shared state. A thread that is \"preempted\" is paused while others run, which \
the operating system can do at any moment.";

/// The exercises up to this number show the [`LEGEND`] below their traces.
pub(crate) const EXERCISES_WITH_LEGEND: usize = 3;

/// The column at which prose is wrapped.
const LINE_WIDTH: usize = 80;

/// The colors that tell the threads of a trace apart. They repeat if there are more threads.
const THREAD_COLORS: [Style; 4] = [Style::Cyan, Style::Yellow, Style::Magenta, Style::Blue];

/// Returns the text that clears the screen, or just a line break if the output is plain text.
pub(crate) fn clear_screen() -> &'static str {
    const ERASE_SCREEN_AND_MOVE_TO_TOP: &str = "\x1b[2J\x1b[H";

    if use_escape_codes() { ERASE_SCREEN_AND_MOVE_TO_TOP } else { "\n" }
}

/// Introduces an exercise with its title, its task and the file to edit.
pub(crate) fn heading(exercise: &Exercise) -> String {
    let Exercise { number, name, title, .. } = exercise;
    let title = Style::Bold.paint(&format!("Exercise {number}, {name}: {title}"));
    let task = wrap_markdown(&exercise.task());
    let path = Style::Bold.paint(&display_path(&exercise.path()));
    format!("{title}\n\n{task}\nThe file to edit is {path}\n\n")
}

/// Describes the result of checking an exercise.
pub(crate) fn verdict(exercise: &Exercise, verdict: &Verdict) -> String {
    match verdict {
        Verdict::Passes { schedules } => {
            let headline = format!("Solved: it passes under all {schedules} schedules.");
            let explanation = wrap_markdown(&exercise.explanation);
            format!("{}\n\n{explanation}", Style::BoldGreen.paint(&headline))
        }
        Verdict::Fails { failure, output } => {
            let mut text = failure_report(&exercise.file_name(), failure);
            text += &program_output(output);
            if exercise.number <= EXERCISES_WITH_LEGEND {
                text += "\n";
                text += &Style::Dim.paint(&wrap_markdown(LEGEND));
            }
            text
        }
        Verdict::DoesNotCompile(errors) => {
            let headline = Style::BoldRed.paint("It does not compile.");
            let messages: Vec<_> = errors.iter().map(|error| error.text.as_str()).collect();
            format!("{headline}\n\n{}\n", messages.join("\n\n"))
        }
        Verdict::Aborted { reason, output } => {
            let headline = Style::BoldRed.paint(reason);
            format!("{headline}\n{}", program_output(output))
        }
    }
}

/// Formats the hint at `index`. A reader who asks for more hints than exist gets the last one again.
pub(crate) fn hint(exercise: &Exercise, index: usize) -> String {
    let count = exercise.hints.len();
    let index = index.min(count - 1);
    wrap_markdown(&format!("Hint {} of {count}: {}", index + 1, exercise.hints[index]))
}

/// Formats the code of the solution, followed by its explanation.
pub(crate) fn solution(exercise: &Exercise) -> String {
    let code = without_task(&exercise.solution);
    let explanation = wrap_markdown(&exercise.explanation);
    format!("{code}\n\n{explanation}")
}

/// Formats a table of the exercises. `solved` has one entry for each of them.
pub(crate) fn list(exercises: &[Exercise], solved: &[bool]) -> String {
    let mut table = String::new();
    for (exercise, &is_solved) in exercises.iter().zip(solved) {
        let Exercise { number, name, title, .. } = exercise;
        let status = if is_solved { "solved" } else { "" };
        // Pad before painting, because the escape codes would count towards the width.
        let status = Style::BoldGreen.paint(&format!("{status:6}"));
        table += &format!("{number:2}  {name:16}  {status}  {title}\n");
    }

    let solved_count = solved.iter().filter(|&&is_solved| is_solved).count();
    format!("{table}\n{solved_count} of {} are solved.\n", exercises.len())
}

/// Returns the index of a thread's color. Threads get their colors in the order of their first steps.
pub(crate) fn color_index(failure: &Failure, thread: &str) -> usize {
    let earlier_steps = failure.steps.iter().take_while(|step| step.thread != thread);
    let earlier_threads: HashSet<_> = earlier_steps.map(|step| &step.thread).collect();
    earlier_threads.len() % THREAD_COLORS.len()
}

/// Formats the scenario that failed, the steps that led to the failure, and what went wrong.
fn failure_report(file: &str, failure: &Failure) -> String {
    let headline = Style::BoldRed.paint("It fails in this scenario:");
    let scenario = wrap_markdown(&failure.scenario);
    let steps = step_table(file, failure);
    let conclusion = Style::BoldRed.paint(&format!("=> {}", failure.conclusion));
    format!("{headline}\n{scenario}\n{steps}{conclusion}\n")
}

/// Formats one row for each step, in aligned columns:
///
/// ```text
/// counter.rs:18  worker-1  let before = self.bytes.load(Ordering::SeqCst);
///                worker-1  ---- preempted ----
/// ```
fn step_table(file: &str, failure: &Failure) -> String {
    let steps = &failure.steps;
    let location_width = steps.iter().map(|step| location(file, step).len()).max().unwrap_or(0);
    let thread_width = steps.iter().map(|step| step.thread.len()).max().unwrap_or(0);

    let mut table = String::new();
    for step in steps {
        let color = THREAD_COLORS[color_index(failure, &step.thread)];
        let description = color.paint(&format!("{:thread_width$}  {}", step.thread, action(step)));
        table += &format!("{:location_width$}  {description}\n", location(file, step));
    }
    table
}

/// Returns `file:line`, or an empty string for a step that has no line of code.
fn location(file: &str, step: &Step) -> String {
    match step.line {
        Some(line) => format!("{file}:{line}"),
        None => String::new(),
    }
}

/// Describes what a thread does in one step.
fn action(step: &Step) -> String {
    let Step { code, remark, .. } = step;
    if step.is_preemption {
        format!("---- {remark} ----")
    } else if step.line.is_none() {
        format!("({remark})")
    } else if remark.is_empty() {
        code.clone()
    } else {
        format!("{code}  // {remark}")
    }
}

/// Quotes what the reader's program printed, if anything.
fn program_output(output: &str) -> String {
    if output.is_empty() { String::new() } else { format!("\nIt printed:\n{output}\n") }
}

/// Turns Markdown into wrapped paragraphs of plain text. The result ends with a line break.
pub(crate) fn wrap_markdown(markdown: &str) -> String {
    let wrapped: Vec<_> = paragraphs(markdown).iter().map(|text| wrap_paragraph(text)).collect();
    wrapped.join("\n\n") + "\n"
}

/// Breaks a paragraph into lines of at most [`LINE_WIDTH`]. A longer word gets a line of its own.
fn wrap_paragraph(paragraph: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in paragraph.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + " ".len() + word.len() <= LINE_WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// The color and weight of a piece of text.
#[derive(Clone, Copy)]
pub(crate) enum Style {
    Bold,
    Dim,
    BoldRed,
    BoldGreen,
    Yellow,
    Blue,
    Magenta,
    Cyan,
}

impl Style {
    /// Returns `text` in this style, or unchanged if the output is plain text.
    pub(crate) fn paint(self, text: &str) -> String {
        const RESET_STYLE: &str = "\x1b[0m";

        if use_escape_codes() {
            format!("{}{text}{RESET_STYLE}", self.escape_code())
        } else {
            text.to_owned()
        }
    }

    /// Returns the ANSI escape code that switches a terminal to this style.
    fn escape_code(self) -> &'static str {
        match self {
            Self::Bold => "\x1b[1m",
            Self::Dim => "\x1b[2m",
            Self::BoldRed => "\x1b[1;31m",
            Self::BoldGreen => "\x1b[1;32m",
            Self::Yellow => "\x1b[33m",
            Self::Blue => "\x1b[34m",
            Self::Magenta => "\x1b[35m",
            Self::Cyan => "\x1b[36m",
        }
    }
}

/// Returns whether the output goes to a terminal whose user has not turned colors off.
fn use_escape_codes() -> bool {
    io::stdout().is_terminal() && env::var_os("NO_COLOR").is_none()
}
