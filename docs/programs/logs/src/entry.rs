//! A log entry: one line, or several lines that belong together, such as a stack trace.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use chrono::Local;

use crate::level::Level;
use crate::timestamp;

/// The maximum length of an entry in bytes. Longer ones are split.
pub(crate) const MAX_LENGTH: usize = 64 << 10;

/// A timestamp that is further in the future than this is replaced by the time of arrival.
const MAX_CLOCK_SKEW_MILLIS: i64 = 60_000;
/// Roughly how many bytes an entry takes besides its source and its text.
const OVERHEAD: usize = 32;
/// Starts an escape sequence of a terminal.
const ESCAPE: char = '\x1b';

const PYTHON_TRACE: &str = "Traceback (most recent call last)";
const RUST_PANIC: &str = " panicked at ";
/// The beginnings of unindented lines inside stack traces.
const CONTINUATIONS: [&str; 7] =
    ["Caused by: ", "Traceback (", "stack backtrace:", "note: ", "goroutine ", "created by ", "}"];

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Entry {
    /// Milliseconds since 1970: the entry's own timestamp, or else the time of its arrival.
    pub(crate) time: i64,
    pub(crate) level: Level,
    /// For example `file=/var/log/syslog` or `namespace=shop pod=web-1 container=app`.
    pub(crate) source: Arc<str>,
    pub(crate) text: String,
}

/// An entry that has been stored.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    /// Lines are numbered in the order of their arrival.
    pub(crate) number: u64,
    pub(crate) entry: Entry,
}

impl Entry {
    /// Creates an entry from its first line.
    ///
    /// `time` is the timestamp of the envelope, such as syslog's, if there was one.
    pub(crate) fn new(source: &Arc<str>, line: &str, time: Option<i64>) -> Self {
        let text = without_colours(line);
        let now = Local::now();
        let stated = time.or_else(|| Some(timestamp::find(&text, now)?.time));
        // A sender with a wrong clock or time zone would otherwise bury all current lines.
        let arrival = now.timestamp_millis();
        let time =
            stated.filter(|time| *time <= arrival + MAX_CLOCK_SKEW_MILLIS).unwrap_or(arrival);
        let level = Level::of_line(&text).unwrap_or(Level::Info);
        Self { time, level, source: Arc::clone(source), text }
    }

    /// Whether `line` is part of this entry, and fits into it.
    pub(crate) fn is_continued_by(&self, line: &str) -> bool {
        let previous = self.text.rsplit('\n').next().unwrap_or_default();
        let is_indented = |line: &str| line.starts_with([' ', '\t']);
        // Java puts `java.io.IOException: reset` on a line of its own.
        let first_word = line.split([':', ' ']).next().unwrap_or_default();
        let is_java_class = first_word.contains('.') && first_word.ends_with("Exception");
        let is_python_error = is_indented(previous) && self.text.contains(PYTHON_TRACE);
        let is_panic_message = previous.ends_with(':') && previous.contains(RUST_PANIC);
        let is_go_frame = line.ends_with(')') && self.text.contains("\ngoroutine ");

        let belongs = line.is_empty()
            || is_indented(line)
            || CONTINUATIONS.iter().any(|start| line.starts_with(start))
            || is_java_class
            || is_python_error
            || is_panic_message
            || is_go_frame;
        belongs && self.text.len() + line.len() < MAX_LENGTH
    }

    /// Appends another line. A stack trace that states no level counts as an error.
    pub(crate) fn push_line(&mut self, line: &str) {
        let start = self.text.rfind('\n').unwrap_or(0);
        self.text.push('\n');
        self.text += &without_colours(line);

        let last_two_lines = &self.text[start..];
        let markers = [PYTHON_TRACE, RUST_PANIC, "Exception"];
        let is_trace = markers.iter().any(|marker| last_two_lines.contains(marker));
        if is_trace && self.level == Level::Info && Level::of_line(&self.text).is_none() {
            self.level = Level::Error;
        }
    }

    /// Roughly how many bytes the entry takes before compression.
    pub(crate) fn size(&self) -> usize {
        self.source.len() + self.text.len() + OVERHEAD
    }
}

/// Removes terminal escape sequences such as `ESC [ 31 m`.
fn without_colours(line: &str) -> String {
    let mut parts = line.split(ESCAPE);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_numbers = part
            .strip_prefix('[')
            .map(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';'));
        let after_command =
            after_numbers.and_then(|rest| rest.strip_prefix(|c: char| c.is_ascii_alphabetic()));
        text += after_command.unwrap_or(part);
    }
    text
}
