//! The result of one test, and how it is printed.
//!
//! Each test runs in its own process, which writes its result to stderr. [`Report`] parses that and
//! formats it for the user, and [`Summary`] counts the reports of one test binary.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::Result;

use crate::SCRATCH;
use crate::args::Args;

/// A result that rests on fewer random schedules than this says why there were so few.
const FEW_SCHEDULES: usize = 100;

/// A schedule with a longer ID is written to a file.
const MAX_ID_LENGTH: usize = 60;

/// What a run in which no test has failed prints last.
pub(crate) const SCOPE: &str = "\
Schedules differ only at switch points: locks, atomics, channels, timers and most socket calls.
Races inside `Arc`, C code or files, and orderings weaker than SeqCst, were not explored.
Futures that share a task, as in `join_all`, never run in parallel.";

/// All that is known about one test.
pub(crate) struct Finding {
    pub(crate) report: Report,
    /// What the search has left out, and what to try instead.
    caveats: Vec<String>,
}

impl Finding {
    /// Takes what the test's process wrote to stderr, and the report to use if that contains none.
    pub(crate) fn parse(stderr: &str, otherwise: Report) -> Self {
        let messages = stderr.split("interleave-report\0caveat\0").skip(1);
        let caveats = messages.filter_map(|text| text.split('\0').next()).map(str::to_owned);
        Self { report: Report::parse(stderr).unwrap_or(otherwise), caveats: caveats.collect() }
    }

    /// Returns the line that follows the test's name. Most single-threaded tests are only counted.
    pub(crate) fn verdict(&self) -> Option<String> {
        let caveats = self.caveats.join(", and ");
        match self.report.verdict() {
            verdict if caveats.is_empty() => verdict,
            None => Some(format!("single-threaded: {caveats}")),
            Some(verdict) if verdict.starts_with("ok") => Some(format!("{verdict}, but {caveats}")),
            verdict => verdict,
        }
    }
}

/// How the search of one test has ended.
pub(crate) enum Report {
    /// The test uses one thread, so there is nothing to explore.
    SingleThreaded,
    /// It passed under all schedules with up to this number of preemptions.
    Exhaustive {
        schedules: usize,
        preemptions: usize,
    },
    /// It passed under a random sample of its schedules.
    Random {
        schedules: usize,
        milliseconds: usize,
    },
    /// It is long. It passed under `schedules` that were cut off, and under `whole` ones.
    Beginning {
        schedules: usize,
        whole: usize,
    },
    /// It has neither passed nor failed, but something looked wrong.
    Unclear(String),
    /// It cannot be explored, for this reason.
    Skipped(String),
    Failed(Failure),
}

pub(crate) struct Failure {
    preemptions: usize,
    schedule: String,
    /// The trace that is printed, and the one without omissions.
    trace: String,
    full_trace: String,
}

impl Report {
    /// Parses what `interleave::runner` wrote, which can be several reports. Later ones know more,
    /// but none takes a failure back.
    fn parse(stderr: &str) -> Option<Self> {
        let reports = stderr.split("interleave-report\0").skip(1).filter_map(Self::parse_one);
        reports.max_by_key(|report| match report {
            Self::Failed(_) => 2,
            Self::Unclear(_) => 1,
            _ => 0,
        })
    }

    /// Parses the fields of one report, each of which ends with a NUL.
    fn parse_one(report: &str) -> Option<Self> {
        Some(match report.split_terminator('\0').collect::<Vec<_>>()[..] {
            ["single-threaded"] => Self::SingleThreaded,
            ["exhaustive", schedules, preemptions] => Self::Exhaustive {
                schedules: schedules.parse().ok()?,
                preemptions: preemptions.parse().ok()?,
            },
            ["random", schedules, milliseconds] => Self::Random {
                schedules: schedules.parse().ok()?,
                milliseconds: milliseconds.parse().ok()?,
            },
            ["beginning", schedules, whole] => {
                Self::Beginning { schedules: schedules.parse().ok()?, whole: whole.parse().ok()? }
            }
            ["unclear", text] => Self::Unclear(text.to_owned()),
            ["skipped", reason] => Self::Skipped(reason.to_owned()),
            ["failed", preemptions, schedule, trace, full_trace] => Self::Failed(Failure {
                preemptions: preemptions.parse().ok()?,
                schedule: schedule.to_owned(),
                trace: trace.to_owned(),
                full_trace: full_trace.to_owned(),
            }),
            _ => return None,
        })
    }

    fn verdict(&self) -> Option<String> {
        Some(match self {
            Self::SingleThreaded => return None,
            Self::Exhaustive { schedules: 1, .. } => {
                "ok      1 schedule: no switch point offered a choice".to_owned()
            }
            Self::Exhaustive { schedules, preemptions } => {
                let schedules = plural(*schedules, "schedule");
                let preemptions = plural(*preemptions, "preemption");
                format!("ok      all {schedules} with up to {preemptions} at switch points")
            }
            Self::Random { schedules, milliseconds } if *schedules < FEW_SCHEDULES => {
                // The search begins with two runs of the default schedule.
                let each = milliseconds / (schedules + 2);
                let schedules = plural(*schedules, "random schedule");
                format!("ok      only {schedules}: one run takes {each} ms")
            }
            Self::Random { schedules, .. } => {
                format!("ok      {}", plural(*schedules, "random schedule"))
            }
            Self::Beginning { schedules, whole } => format!(
                "ok      {}{} of its beginning, and {whole} of the whole test",
                if *schedules < FEW_SCHEDULES { "only " } else { "" },
                plural(*schedules, "random schedule"),
            ),
            Self::Unclear(text) => format!("unclear: {text}"),
            Self::Skipped(reason) => format!("skipped: {reason}"),
            Self::Failed(Failure { preemptions: 0, .. }) => {
                "FAILED  without a preemption".to_owned()
            }
            Self::Failed(Failure { preemptions, .. }) => {
                format!("FAILED  with {}", plural(*preemptions, "preemption"))
            }
        })
    }

    /// For a failure, returns its trace and the commands that reproduce it.
    pub(crate) fn details(&self, test: &str, args: &Args) -> Result<Option<String>> {
        let Self::Failed(failure) = self else { return Ok(None) };
        let Failure { schedule, trace, full_trace, .. } = failure;
        let mut text = String::new();
        for line in trace.lines() {
            text += &format!("  {line}\n");
        }

        if !trace.starts_with(full_trace) {
            let file = save(test, "txt", full_trace)?;
            text += &format!("\n  All steps:                {}", file.display());
        }

        let schedule = if schedule.len() > MAX_ID_LENGTH {
            save(test, "schedule", schedule)?.display().to_string()
        } else {
            schedule.clone()
        };
        let replay = args.command_for(&["replay", test, &schedule]);
        text += &format!("\n  Run this schedule again:  {replay}\n");
        Ok(Some(text))
    }
}

/// Writes a text that is too long for the terminal to a file, and returns its path.
fn save(test: &str, extension: &str, text: &str) -> Result<PathBuf> {
    let folder = PathBuf::from(env::var(SCRATCH)?).join("failures");
    fs::create_dir_all(&folder)?;
    let file = folder.join(format!("{}.{extension}", test.replace("::", "-")));
    fs::write(&file, format!("{text}\n"))?;
    Ok(file)
}

/// What the results of one test binary mean for the exit status, if none is a failure.
#[derive(Clone, Copy)]
pub(crate) enum Coverage {
    Unclear,
    Explored,
    /// Every test was skipped, or had only one schedule.
    Unexplored,
}

/// The number of tests with each kind of result.
#[derive(Default)]
pub(crate) struct Summary {
    ok: usize,
    /// How many of the `ok` tests had only one schedule.
    one_schedule: usize,
    pub(crate) failed: usize,
    skipped: usize,
    single_threaded: usize,
    unclear: usize,
    ignored: usize,
}

impl Summary {
    pub(crate) fn new(ignored: usize) -> Self {
        Self { ignored, ..Self::default() }
    }

    pub(crate) fn count(&mut self, report: &Report) {
        match report {
            Report::SingleThreaded => self.single_threaded += 1,
            Report::Exhaustive { .. } | Report::Random { .. } | Report::Beginning { .. } => {
                self.ok += 1;
                self.one_schedule +=
                    usize::from(matches!(report, Report::Exhaustive { schedules: 1, .. }));
            }
            Report::Skipped(_) => self.skipped += 1,
            Report::Unclear(_) => self.unclear += 1,
            Report::Failed(_) => self.failed += 1,
        }
    }

    pub(crate) const fn coverage(&self) -> Coverage {
        match self {
            Self { unclear: 1.., .. } => Coverage::Unclear,
            _ if self.ok > self.one_schedule => Coverage::Explored,
            _ => Coverage::Unexplored,
        }
    }

    /// Returns a line such as "3 ok, 0 failed, 1 skipped".
    pub(crate) fn describe(&self) -> String {
        let mut text = format!("{} ok, {} failed", self.ok, self.failed);
        let others = [
            (self.unclear, "unclear"),
            (self.skipped, "skipped"),
            (self.single_threaded, "single-threaded"),
            (self.ignored, "ignored"),
        ];
        for (count, label) in others.iter().filter(|(count, _)| *count > 0) {
            text += &format!(", {count} {label}");
        }
        text
    }
}

/// Formats a count, as in "1 test" and "1,032 tests".
pub(crate) fn plural(count: usize, noun: &str) -> String {
    let suffix = if count == 1 { "" } else { "s" };
    format!("{} {noun}{suffix}", with_thousands_separators(count))
}

fn with_thousands_separators(number: usize) -> String {
    const GROUP_SIZE: usize = 3;

    let mut text = number.to_string();
    let mut ungrouped_digits = text.len();
    while ungrouped_digits > GROUP_SIZE {
        ungrouped_digits -= GROUP_SIZE;
        text.insert(ungrouped_digits, ',');
    }
    text
}
