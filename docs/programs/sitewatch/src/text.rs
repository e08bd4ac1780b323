//! Formats numbers for people, and writes the log.

use std::io::{self, Write as _};

/// Writes a line to standard error. Unlike `eprintln!`, it does not panic if the disk is full.
pub(crate) fn log(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

pub(crate) fn duration(milliseconds: i64) -> String {
    match milliseconds.max(0) / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Rounds to about three significant digits, as in `0.25`, `17.3` and `8.59 G`.
pub(crate) fn number(value: f64) -> String {
    for (factor, prefix) in [(1e12, "T"), (1e9, "G"), (1e6, "M")] {
        if (factor..1e15).contains(&value.abs()) {
            return format!("{} {prefix}", number(value / factor));
        }
    }
    let rounded: f64 = format!("{value:.2e}").parse().unwrap_or(value);
    if rounded == 0.0 || (1e-4..1e15).contains(&rounded.abs()) {
        rounded.to_string()
    } else {
        format!("{rounded:e}")
    }
}
