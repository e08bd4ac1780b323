//! Recognizes the failures that say nothing about the code under test.
//!
//! Many tests take a single `read` for a whole message, or sleep briefly to let one arrive. That is
//! the test's own assumption, so the command only mentions it, and explores the test again with the
//! deviation *ruled out*. If the test's own call was cut, only that call is spared. It is identified
//! by its return address, which is much cheaper to look for in a stack than a line is.

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs};

use crate::Schedule;
use crate::record::{self, Action, Entry};
use crate::runner::process;
use crate::source::{Location, Sources};

/// The note about a refused connection to a port that has not had a listener.
pub(super) const REFUSED: &str = "nothing listens on port ";

/// The note about a listener on a port that has been used before.
pub(super) const LISTENS: &str = "now listens on port ";

/// Stands for slow deliveries, both for `confirm` and among the deviations that are ruled out.
pub(super) const SLOW: &str = "slow";

/// Rules out all cuts. Any other entry but [`SLOW`] is the address of one call.
const ALL_CUTS: &str = "cuts";

/// The methods that may transfer only some of the bytes, and leave the rest to their caller.
const PARTIAL_CALLS: &[&str] =
    &[".read(", ".read_buf(", ".try_read(", ".frame(", ".chunk(", ".write(", ".try_write("];

const TIMER_CALLS: &[&str] = &["sleep(", "timeout("];

/// An assumption is in one of this many lines that run after the deviation. It need not be the
/// first, as when the test has its own HTTP server with a handler.
const MAX_LINES: usize = 2;

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Cut,
    Slow,
}

/// Ends the process with another report if this failure should not fail the test.
pub(in crate::runner) fn report_excuse(schedule: &Schedule) {
    let always_fails = schedule.id() == "default";
    if always_fails && schedule.message().contains("Bad file descriptor") {
        report(&["skipped", "it passes a socket directly to the kernel, as async-std and smol do"]);
    }

    let log = schedule.log();
    let has_note = |wanted: String| {
        log.iter().any(|entry| matches!(&entry.action, Action::Note(note) if *note == wanted))
    };
    let is_absent =
        |note: &str| note.starts_with(REFUSED) && !has_note(note.replace(REFUSED, LISTENS));
    for (index, entry) in log.iter().enumerate() {
        match &entry.action {
            Action::Note(note) if always_fails && is_absent(note) => {
                let reason = format!("it seems to need a server outside the test: {note}");
                report(&["skipped", &reason]);
            }
            Action::Deviation { text, confirm } => {
                let kind = if confirm == SLOW { Kind::Slow } else { Kind::Cut };
                report_assumption(&log[index..], kind, text);
            }
            _ => {}
        }
    }
}

/// Ends the process if the deviation with which `log` starts has broken an assumption of the test.
fn report_assumption(log: &[Entry], kind: Kind, deviation: &str) {
    let mut sources = Sources::default();
    let (calls, ruled_out) = match (kind, sources.site(&log[0].stack)) {
        (Kind::Slow, _) => (TIMER_CALLS, SLOW.to_owned()),
        (Kind::Cut, Some(site)) => (PARTIAL_CALLS, offset(log[0].stack[site.depth])),
        (Kind::Cut, None) => (PARTIAL_CALLS, ALL_CUTS.to_owned()), // It is in a library's task.
    };

    let mut lines: Vec<Location> = Vec::new();
    for entry in log {
        let Some(site) = sources.site(&entry.stack) else { continue };
        let line = site.location;
        if lines.iter().any(|earlier| earlier.is_same_line(&line)) {
            continue;
        }
        if lines.len() == MAX_LINES || !is_in_test(&line) {
            return;
        }
        if calls.iter().any(|call| line.code.contains(call)) {
            let note = format!("{line} fails if {deviation}: {}", line.code);
            report(&["assumption", &ruled_out, &note]);
        }
        lines.push(line);
    }
}

/// Takes back the failure, which has already been reported, and ends with this report instead.
fn report(fields: &[&str]) -> ! {
    process::send(&["excused"]);
    process::report(fields)
}

/// Returns whether an assumption that has been reported forbids this deviation in the current call.
pub(super) fn is_ruled_out(kind: Kind) -> bool {
    static LIST: LazyLock<String> =
        LazyLock::new(|| env::var("INTERLEAVE_RULED_OUT").unwrap_or_default());
    let is_listed = |wanted: &str| LIST.split(' ').any(|entry| entry == wanted);
    match kind {
        _ if LIST.is_empty() => false,
        Kind::Slow => is_listed(SLOW),
        Kind::Cut => {
            is_listed(ALL_CUTS) || record::stack().iter().any(|call| is_listed(&offset(*call)))
        }
    }
}

/// Names an address in a way that does not depend on where the process has loaded the binary.
fn offset(address: usize) -> String {
    static ORIGIN: u8 = 0;
    address.wrapping_sub((&raw const ORIGIN).addr()).to_string()
}

/// Returns whether a line is in a `tests` folder, a `tests.rs` or an inline module for tests.
fn is_in_test(location: &Location) -> bool {
    let package = env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default();
    let path = location.file.strip_prefix(package).unwrap_or(&location.file);
    if path.iter().any(|part| Path::new(part).file_stem() == Some("tests".as_ref())) {
        return true;
    }

    // The attributes of the outermost item are among the lines since the previous one has ended.
    let source = fs::read_to_string(&location.file).unwrap_or_default();
    let before: Vec<_> = source.lines().take(location.line).collect();
    let has_ended = |line: &&str| !line.starts_with(' ') && line.ends_with(['}', ';']);
    let mut item = before.into_iter().rev().take_while(|line| !has_ended(line));
    item.any(|line| line.starts_with("#[cfg(test") || line.starts_with("#[cfg(all(test"))
}
