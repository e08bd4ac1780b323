//! Recognizes the failures that say nothing about the code under test.
//!
//! Many tests take a single `read` for a whole message. That is the test's own assumption, so the
//! command only mentions it, and explores the test again without cutting that call. The call is
//! identified by its return address, which is much cheaper to look for in a stack than a line is.

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs};

use crate::Schedule;
use crate::record::{self, Action, Entry};
use crate::runner::process;
use crate::source::{Location, Sources};

/// The start of the note about a refused connection.
pub(super) const REFUSED: &str = "nothing listens on ";

/// The methods that may transfer only some of the bytes, and leave the rest to their caller.
const PARTIAL_CALLS: [&str; 6] =
    [".read(", ".read_buf(", ".try_read(", ".frame(", ".write(", ".try_write("];

/// Ends the process with another report if this failure should not fail the test.
pub(in crate::runner) fn report_excuse(schedule: &Schedule) {
    let always_fails = schedule.id() == "default";
    if always_fails && schedule.message().contains("Bad file descriptor") {
        report(&["skipped", "it passes a socket directly to the kernel, as async-std and smol do"]);
    }
    let log = schedule.log();
    for (index, entry) in log.iter().enumerate() {
        match &entry.action {
            Action::Note(note) if always_fails && note.starts_with(REFUSED) => {
                report(&[
                    "skipped",
                    &format!("it seems to need a server outside the test: {note}"),
                ]);
            }
            Action::Deviation { text, .. } => report_assumption(&log[index..], text),
            _ => {}
        }
    }
}

/// Ends the process if the deviation with which `log` starts has broken an assumption of the test.
///
/// The cut call must be in the test's own code. The partial call is in the same line, or else in the
/// next one that runs, as when the test has its own HTTP server with a handler.
fn report_assumption(log: &[Entry], deviation: &str) {
    let mut sources = Sources::default();
    let cut = &log[0];
    let Some(site) = sources.site(&cut.stack).filter(|site| is_in_test(&site.location)) else {
        return;
    };
    let mut later = log.iter().filter_map(|entry| Some(sources.site(&entry.stack)?.location));
    let next = later.find(|location| !location.is_same_line(&site.location));

    for location in [Some(site.location), next].into_iter().flatten() {
        if PARTIAL_CALLS.iter().any(|call| location.code.contains(call)) && is_in_test(&location) {
            let note = format!("{location} fails if {deviation}: {}", location.code);
            report(&["assumption", &offset(cut.stack[site.depth]).to_string(), &note]);
        }
    }
}

/// Takes back the failure, which has already been reported, and ends with this report instead.
fn report(fields: &[&str]) -> ! {
    process::send(&["excused"]);
    process::report(fields)
}

/// Returns whether the current read or write belongs to an assumption that has been reported.
pub(super) fn is_assumed_whole() -> bool {
    static CALLS: LazyLock<Vec<usize>> = LazyLock::new(|| {
        let list = env::var("INTERLEAVE_WHOLE_CALLS").unwrap_or_default();
        list.split(' ').filter_map(|call| call.parse().ok()).collect()
    });
    !CALLS.is_empty() && record::stack().iter().any(|address| CALLS.contains(&offset(*address)))
}

/// Makes an address independent of where the process has loaded the binary.
fn offset(address: usize) -> usize {
    static ORIGIN: u8 = 0;
    address.wrapping_sub((&raw const ORIGIN).addr())
}

/// Returns whether a line is in a `tests` folder, a `tests.rs` or an inline `#[cfg(test)]` module.
fn is_in_test(location: &Location) -> bool {
    let package = env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default();
    let path = location.file.strip_prefix(package).unwrap_or(&location.file);
    let is_test_file =
        path.iter().any(|part| Path::new(part).file_stem() == Some("tests".as_ref()));

    let source = fs::read_to_string(&location.file).unwrap_or_default();
    let lines: Vec<_> = source.lines().take(location.line).collect();
    let starts_module = |pair: &[&str]| {
        pair[0] == "#[cfg(test)]" && pair[1].starts_with("mod ") && pair[1].ends_with('{')
    };
    is_test_file || lines.windows(2).any(starts_module)
}
