//! The results of the benchmarks, and the verdicts that follow from them.
//!
//! They are a crate of their own so that `tools/book` can draw them without building criterion.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub mod files;
pub mod verdict;

/// The patterns that a plain `cargo bench` measures, in the order of the README.
pub const CORE_PATTERNS: [&str; 11] = [
    "fan-out",
    "pipeline",
    "worker-pool",
    "rate-limiter",
    "broadcast-hub",
    "semaphore",
    "rw-lock",
    "two-phase-commit",
    "raft",
    "bully",
    "ring",
];

/// The results of one criterion group in one run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Table {
    /// The name of the bench target, such as `semaphore`.
    pub target: String,
    /// The name of the group, such as `contended`.
    pub group: String,
    /// One sentence that says what the group does.
    pub about: String,
    /// What the times are, such as `time per call`.
    pub measure: String,
    /// The words that follow a row's value, such as `us of work`. It is empty without a sweep.
    pub unit: String,
    /// A row for each value of the sweep, or else a single row.
    pub rows: Vec<Row>,
}

/// The times of the contenders at one value of a sweep.
#[derive(Debug, Serialize, Deserialize)]
pub struct Row {
    pub value: Option<f64>,
    /// A contender is missing here if a filter has left it out.
    pub times: BTreeMap<String, Estimate>,
}

/// Criterion's estimate of the mean time in nanoseconds, with its confidence interval.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Estimate {
    pub low: f64,
    pub mean: f64,
    pub high: f64,
}

impl Table {
    /// Returns the names of all that were measured, starting with `channel` and `lock`.
    pub fn contenders(&self) -> Vec<&str> {
        let names = self.rows.iter().flat_map(|row| row.times.keys());
        let mut names: Vec<_> = names.map(String::as_str).collect();
        names.sort_by_key(|&name| (name != "channel", name != "lock", name));
        names.dedup();
        names
    }
}

/// Returns a contender's time in one row, as the median of several runs of the same group.
pub fn median_time(runs: &[Table], row: usize, contender: &str) -> Option<f64> {
    let times = runs.iter().map(|run| Some(run.rows[row].times.get(contender)?.mean));
    Some(median(&times.collect::<Option<Vec<_>>>()?))
}

/// The results of one contender of the service study, at one load.
#[derive(Debug, Serialize, Deserialize)]
pub struct Step {
    /// The microseconds that a request computes for in the critical section.
    pub section: u64,
    /// Requests per second, or `None` for as many as the server takes.
    pub offered: Option<f64>,
    pub contender: String,
    pub rounds: Vec<Outcome>,
}

/// One round of a [`Step`]. Times are in nanoseconds from a request's planned start.
#[derive(Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// Responses per second.
    pub completed: f64,
    /// A percentile of the latency is `None` if too many requests were never answered.
    pub p50: Option<f64>,
    pub p99: Option<f64>,
    /// How late the load generator noticed that a request was due. The latency includes this.
    pub late_p50: Option<f64>,
    pub late_p99: Option<f64>,
}

pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Formats nanoseconds with three digits: `4.06 ns`, `187 ns`, `15.2 us`.
pub fn format_time(nanoseconds: f64) -> String {
    let (value, unit) = match nanoseconds {
        ..999.5 => (nanoseconds, "ns"),
        ..999.5e3 => (nanoseconds / 1e3, "us"),
        _ => (nanoseconds / 1e6, "ms"),
    };
    // Choose the number of decimals. The limits are just below 10 and 100 to allow for rounding up.
    let digits = match value {
        ..9.995 => 2,
        ..99.95 => 1,
        _ => 0,
    };
    format!("{value:.digits$} {unit}")
}
