//! The result of one test, and how it is printed.
//!
//! Each test runs in its own process, which writes its result to stderr. [`Report`] parses that and
//! formats it for the user, and [`Summary`] counts the reports of one test binary.

use std::env;
use std::path::Path;

use crate::ROOT;
use crate::args::Args;

/// A result that rests on fewer random schedules than this says why there were so few.
pub(crate) const FEW_SCHEDULES: u32 = 100;

/// What the checker found out about one test.
pub(crate) enum Report {
    /// The test uses one thread, so there is nothing to explore.
    SingleThreaded,
    /// The test uses one thread, on which it runs tokio's `current_thread` runtime.
    CurrentThread,
    /// It passed under all schedules with up to this number of preemptions.
    Exhaustive { schedules: usize, preemptions: usize },
    /// It passed under a random sample of its schedules.
    Random { schedules: usize, milliseconds: usize },
    /// A single run takes longer than this.
    TooSlow { seconds: String },
    /// It cannot be explored, for this reason.
    Skipped(String),
    /// It failed because the test itself expects a `call` to read or write a whole message.
    Assumption { call: String, note: String },
    /// It failed under `schedule`. `pauses` are the places at which `confirm` should sleep.
    Failed { preemptions: usize, schedule: String, pauses: Vec<String>, trace: String },
}

impl Report {
    /// Parses what `interleave::runner` wrote: a marker, then fields that each end with a NUL.
    pub(crate) fn parse(stderr: &str) -> Option<Self> {
        let (_, report) = stderr.split_once("interleave-report\0")?;
        Some(match report.split_terminator('\0').collect::<Vec<_>>()[..] {
            ["single-threaded"] => Self::SingleThreaded,
            ["current-thread"] => Self::CurrentThread,
            ["exhaustive", schedules, preemptions] => Self::Exhaustive {
                schedules: schedules.parse().ok()?,
                preemptions: preemptions.parse().ok()?,
            },
            ["random", schedules, milliseconds] => Self::Random {
                schedules: schedules.parse().ok()?,
                milliseconds: milliseconds.parse().ok()?,
            },
            ["too-slow", seconds] => Self::TooSlow { seconds: seconds.to_owned() },
            ["skipped", reason] => Self::Skipped(reason.to_owned()),
            ["assumption", call, note] => {
                Self::Assumption { call: call.to_owned(), note: note.to_owned() }
            }
            ["failed", preemptions, schedule, trace, ref pauses @ ..] => Self::Failed {
                preemptions: preemptions.parse().ok()?,
                schedule: schedule.to_owned(),
                pauses: pauses.iter().copied().filter_map(relative_to_workspace).collect(),
                trace: trace.to_owned(),
            },
            _ => return None,
        })
    }

    /// Returns the line that follows the test's name. Single-threaded tests are only counted.
    pub(crate) fn verdict(&self) -> Option<String> {
        Some(match self {
            Self::SingleThreaded | Self::CurrentThread => return None,
            Self::Exhaustive { schedules: 1, .. } => {
                "ok      the only possible schedule".to_owned()
            }
            Self::Exhaustive { schedules, preemptions } => {
                let schedules = plural(*schedules, "schedule");
                format!("ok      all {schedules} with up to {}", plural(*preemptions, "preemption"))
            }
            Self::Random { schedules, milliseconds } if *schedules < FEW_SCHEDULES as usize => {
                // The search begins with two runs of the default schedule.
                let each = milliseconds / (schedules + 2);
                let schedules = plural(*schedules, "random schedule");
                format!("ok      only {schedules}: one run takes {each} ms")
            }
            Self::Random { schedules, .. } => {
                format!("ok      {}", plural(*schedules, "random schedule"))
            }
            Self::TooSlow { seconds } => format!("skipped: one run takes more than {seconds} s"),
            Self::Skipped(reason) => format!("skipped: {reason}"),
            Self::Assumption { note, .. } => format!("note: the test's own code at {note}"),
            Self::Failed { preemptions: 0, .. } => "FAILED  without a preemption".to_owned(),
            Self::Failed { preemptions, .. } => {
                format!("FAILED  with {}", plural(*preemptions, "preemption"))
            }
        })
    }

    /// For a failure, returns its trace and the commands that reproduce it.
    pub(crate) fn details(&self, test: &str, args: &Args) -> Option<String> {
        let Self::Failed { schedule, pauses, trace, .. } = self else { return None };
        let mut text = String::new();
        for line in trace.lines() {
            text += &format!("  {line}\n");
        }

        let replay = args.command_for(&["replay", test, schedule]);
        text += &format!("\n  Run this schedule again:  {replay}");

        let mut confirm = vec!["confirm", test];
        confirm.extend(pauses.iter().map(String::as_str));
        text += &format!("\n  Try it on real threads:   {}\n", args.command_for(&confirm));
        if args.multi_thread {
            text += "  `confirm` ignores --multi-thread, so set flavor = \"multi_thread\" on the test first.\n";
        }
        Some(text)
    }
}

/// Returns `None` for a file outside the workspace, where `confirm` cannot add a sleep.
fn relative_to_workspace(path: &str) -> Option<String> {
    let root = env::var(ROOT).ok()?;
    let path = Path::new(&root).join(path);
    Some(path.strip_prefix(root).ok()?.display().to_string())
}

/// The number of tests with each kind of result.
#[derive(Default)]
pub(crate) struct Summary {
    ok: usize,
    pub(crate) failed: usize,
    skipped: usize,
    single_threaded: usize,
    current_thread: usize,
    ignored: usize,
}

impl Summary {
    pub(crate) fn new(ignored: usize) -> Self {
        Self { ignored, ..Self::default() }
    }

    pub(crate) fn count(&mut self, report: &Report) {
        match report {
            Report::SingleThreaded => self.single_threaded += 1,
            Report::CurrentThread => self.current_thread += 1,
            Report::Exhaustive { .. } | Report::Random { .. } => self.ok += 1,
            Report::TooSlow { .. } | Report::Skipped(_) => self.skipped += 1,
            Report::Assumption { .. } => {}
            Report::Failed { .. } => self.failed += 1,
        }
    }

    /// Returns a line such as "3 ok, 0 failed, 1 skipped".
    pub(crate) fn describe(&self) -> String {
        let mut text = format!("{} ok, {} failed", self.ok, self.failed);
        let others = [
            (self.skipped, "skipped"),
            (self.single_threaded, "single-threaded"),
            (self.current_thread, "single-threaded on tokio (try --multi-thread)"),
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
