//! Formats numbers for people, and writes the log.

use std::io::{self, Write as _};

// These are in seconds.
const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// From this size on, a number gets an exponent instead of a prefix.
const TOO_LARGE_FOR_A_PREFIX: f64 = 1e15;

/// Writes a line to standard error. Unlike `eprintln!`, it does not panic if the disk is full.
pub(crate) fn log(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Formats a duration in the largest unit of which it has at least two, as in `90 s` and `3 h`.
pub(crate) fn duration(milliseconds: i64) -> String {
    let seconds = milliseconds.max(0) / 1000;
    if seconds < 2 * MINUTE {
        format!("{seconds} s")
    } else if seconds < 2 * HOUR {
        format!("{} min", seconds / MINUTE)
    } else if seconds < 2 * DAY {
        format!("{} h", seconds / HOUR)
    } else {
        format!("{} days", seconds / DAY)
    }
}

/// Rounds to about three significant digits, as in `0.25`, `17.3` and `8.59 G`.
pub(crate) fn number(value: f64) -> String {
    for (factor, prefix) in [(1e12, "T"), (1e9, "G"), (1e6, "M")] {
        if (factor..TOO_LARGE_FOR_A_PREFIX).contains(&value.abs()) {
            return format!("{} {prefix}", number(value / factor));
        }
    }
    let rounded: f64 = format!("{value:.2e}").parse().unwrap_or(value);
    if rounded == 0.0 || (1e-4..TOO_LARGE_FOR_A_PREFIX).contains(&rounded.abs()) {
        rounded.to_string()
    } else {
        format!("{rounded:e}")
    }
}
