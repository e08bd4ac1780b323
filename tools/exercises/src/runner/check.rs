//! Compiles an exercise with its judge, and runs the result.
//!
//! This calls rustc directly, with the libraries that cargo built for the runner itself. Cargo would
//! spend a good part of the second that a reader is willing to wait on checking the workspace.
//!
//! The judge is the exercise's `judge.rs`, a test that runs the reader's code under many schedules.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};
use std::{env, fs, io};

use exercises::report::{Failure, REPORT_FILE, RUN_MARKER, Report};

use crate::exercise::{Exercise, display_path};
use crate::process::{self, Cancel};
use crate::toolchain::{Library, rustc};

/// How long a judge may run, unless `EXERCISES_TIMEOUT` gives another number of seconds.
const JUDGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) const COMPILER_TIMEOUT: Duration = Duration::from_mins(5);

/// A work directory of this age was left behind by a runner that was interrupted.
const STALE_AGE: Duration = Duration::from_hours(1);

/// How many lines of the reader's own output are shown.
const MAX_OUTPUT_LINES: usize = 20;

/// Shuttle, on which the checker runs, prints lines that start like this for a failure.
pub(crate) const CHECKER_LINES: [&str; 2] = ["test panicked ", "Test deadlocked, "];

/// The result of checking the reader's file.
#[derive(Debug)]
pub(crate) enum Verdict {
    Passes {
        schedules: usize,
    },
    Fails {
        failure: Failure,
        /// What the reader's code printed under the failing schedule.
        output: String,
    },
    DoesNotCompile(Vec<CompileError>),
    /// The judge crashed or did not finish.
    Aborted {
        reason: String,
        output: String,
    },
}

/// One of the errors that rustc reported.
#[derive(Debug)]
pub(crate) struct CompileError {
    /// The line, if the error is in the reader's file.
    pub(crate) line: Option<usize>,
    /// The error as rustc prints it.
    pub(crate) text: String,
}

/// Which futures a judge is compiled to accept.
#[derive(Clone, Copy, PartialEq)]
enum Futures {
    Send,
    Any,
}

/// Checks exercises, and remembers which versions of their files have passed.
#[derive(Clone, Debug)]
pub(crate) struct Checker {
    /// This package's library.
    library: Library,
    /// A directory below `target`. Deleting it loses no progress.
    cache: PathBuf,
    timeout: Duration,
}

impl Checker {
    /// Finds the library that exercises are linked with, and prepares the cache directory.
    pub(crate) fn new() -> io::Result<Self> {
        let library = Library::build("exercises")?;
        Ok(Self { library, cache: cache()?, timeout: judge_timeout() })
    }

    /// Judges `source` as the content of the exercise's file.
    pub(crate) fn check(
        &self,
        exercise: &Exercise,
        source: &str,
        cancel: &Cancel,
    ) -> io::Result<Verdict> {
        static CHECKS: AtomicUsize = AtomicUsize::new(0);

        // Checks can overlap, within one runner and between several, so each has its own directory.
        let check_number = CHECKS.fetch_add(1, Ordering::SeqCst);
        let id = format!("{}-{check_number}", std::process::id());
        let directory = self.cache.join("work").join(id);
        fs::create_dir_all(&directory)?;
        fs::write(directory.join(exercise.file_name()), source)?;
        fs::write(directory.join("judge.rs"), &exercise.judge)?;
        fs::write(directory.join("arguments"), &self.library.arguments)?;

        let verdict = self.compile_and_run(exercise, &directory, Futures::Send, cancel);
        _ = fs::remove_dir_all(directory);
        if let Ok(Verdict::Passes { .. }) = verdict {
            fs::write(self.pass_marker(exercise, source), "")?;
        }
        verdict
    }

    /// Returns for each exercise whether its file passes. Only files that the reader has changed
    /// and that have not passed before need to be judged for that.
    pub(crate) fn solved(&self, exercises: &[Exercise]) -> io::Result<Vec<bool>> {
        let mut solved = Vec::new();
        for exercise in exercises {
            if let Ok(source) = exercise.read()
                && source != exercise.original
                && !self.has_passed(exercise)
            {
                self.check(exercise, &source, &Cancel::default())?;
            }
            solved.push(self.has_passed(exercise));
        }
        Ok(solved)
    }

    /// Returns whether the current content of the file is known to pass.
    pub(crate) fn has_passed(&self, exercise: &Exercise) -> bool {
        exercise.read().is_ok_and(|source| self.pass_marker(exercise, &source).exists())
    }

    /// Returns the path of the empty file whose existence records that `source` has passed.
    fn pass_marker(&self, exercise: &Exercise, source: &str) -> PathBuf {
        let mut hasher = DefaultHasher::new();
        (source, &exercise.judge, self.library.build_id).hash(&mut hasher);
        self.cache.join("passed").join(format!("{:016x}", hasher.finish()))
    }

    fn compile_and_run(
        &self,
        exercise: &Exercise,
        directory: &Path,
        futures: Futures,
        cancel: &Cancel,
    ) -> io::Result<Verdict> {
        fs::write(directory.join("main.rs"), crate_root(exercise, futures))?;
        let mut rustc = rustc();
        rustc.current_dir(directory).args(["main.rs", "@arguments"]);
        let compiled = process::run(rustc, COMPILER_TIMEOUT, cancel)?;
        let Some(status) = compiled.status else {
            let reason = "The compiler did not finish.".to_owned();
            return Ok(Verdict::Aborted { reason, output: String::new() });
        };
        if status.success() {
            return self.run_judge(directory, cancel);
        }
        if futures == Futures::Any || !compiled.output.contains("Send`") {
            return Ok(Verdict::DoesNotCompile(compile_errors(exercise, &compiled.output)));
        }
        // A future that is not `Send` often deadlocks too, and that trace teaches more.
        Ok(match self.compile_and_run(exercise, directory, Futures::Any, cancel)? {
            Verdict::Passes { .. } => {
                Verdict::DoesNotCompile(vec![send_error(exercise, &compiled.output)])
            }
            verdict => verdict,
        })
    }

    /// Runs the program that was compiled in `directory`, and reads the report that it leaves there.
    fn run_judge(&self, directory: &Path, cancel: &Cancel) -> io::Result<Verdict> {
        let mut judge = Command::new(directory.join(format!("main{}", env::consts::EXE_SUFFIX)));
        judge.current_dir(directory);
        let judged = process::run(judge, self.timeout, cancel)?;
        let output = last_run(&judged.output);
        let Some(status) = judged.status else {
            let seconds = self.timeout.as_secs();
            let reason = format!(
                "It was stopped after {seconds} s. Does a loop never end?\n\
                 If it is only slow, set EXERCISES_TIMEOUT to a larger number of seconds."
            );
            return Ok(Verdict::Aborted { reason, output });
        };
        let Ok(report) = fs::read(directory.join(REPORT_FILE)) else {
            let reason = format!("The program ended early ({status}).");
            return Ok(Verdict::Aborted { reason, output });
        };
        Ok(match borsh::from_slice(&report)? {
            Report::Passes { schedules } => Verdict::Passes { schedules },
            Report::Fails(failure) => Verdict::Fails { failure, output },
        })
    }
}

/// Returns the `main.rs` that joins the reader's file with its judge.
///
/// It substitutes this package's library for `std` and `tokio`, so that code with ordinary imports
/// runs on the checker's threads and locks.
fn crate_root(exercise: &Exercise, futures: Futures) -> String {
    let check = if futures == Futures::Send { "require_send" } else { "convert::identity" };
    let module = exercise.module();
    format!(
        "extern crate exercises as std;
         extern crate exercises as core;
         extern crate self as tokio;
         pub use exercises::tokio_api::*;
         use exercises::{check} as require_send;
         mod {module};
         mod judge;
         fn main() {{ exercises::run(\"{module}.rs\", judge::scenarios) }}"
    )
}

pub(crate) fn judge_timeout() -> Duration {
    let seconds = env::var("EXERCISES_TIMEOUT").ok().and_then(|text| text.parse().ok());
    seconds.map_or(JUDGE_TIMEOUT, Duration::from_secs)
}

/// Prepares the runner's directory below `target`, and returns its path.
pub(crate) fn cache() -> io::Result<PathBuf> {
    let cache = env::current_exe()?.with_file_name("exercises-cache");
    for directory in ["work", "passed", "crates"] {
        fs::create_dir_all(cache.join(directory))?;
    }
    remove_stale(&cache.join("work"))?;
    Ok(cache)
}

/// Removes the work directories that are older than [`STALE_AGE`].
fn remove_stale(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)?.flatten() {
        let age = modified(&entry).and_then(|time| time.elapsed().ok());
        if age.is_some_and(|age| age > STALE_AGE) {
            _ = fs::remove_dir_all(entry.path());
        }
    }
    Ok(())
}

fn modified(entry: &fs::DirEntry) -> Option<SystemTime> {
    entry.metadata().ok()?.modified().ok()
}

/// Splits rustc's output into errors.
fn compile_errors(exercise: &Exercise, output: &str) -> Vec<CompileError> {
    let mut errors = Vec::new();
    for message in output.split("\n\n").map(str::trim_end) {
        if message.is_empty() || message.starts_with("error: aborting due to") {
            break;
        }
        errors.push(parse_error(exercise, message));
    }
    // Errors in the judge often only follow from those in the reader's file.
    if errors.iter().any(|error| error.line.is_some()) {
        errors.retain(|error| error.line.is_some());
    }
    errors
}

/// Explains a future that is not `Send`. Rustc reports that at the call in the judge, and names the
/// cause in the reader's file only in a note.
fn send_error(exercise: &Exercise, output: &str) -> CompileError {
    let first = output.split("\n\n").next().unwrap_or_default();
    let file_prefix = format!("--> {}:", exercise.file_name());
    let note = first.split("\nnote: ").find(|note| note.contains(&file_prefix));
    let cause = note.and_then(|note| note.split_once('\n')).map_or(first, |(_title, code)| code);
    let message = format!(
        "error: the future is not `Send`, so `tokio::spawn` would reject it\n{cause}\n\
         A task can move to another thread at every await, but the guard of a std lock, an `Rc`\n\
         or a borrowed `Cell` cannot. Put it in a block that ends before the await, or replace it."
    );
    parse_error(exercise, &message)
}

/// Finds the line of one error, and makes its paths point at the real files instead of the copies.
fn parse_error(exercise: &Exercise, message: &str) -> CompileError {
    // The second line of a message has the form `--> file:line:column`.
    let file_prefix = format!("--> {}:", exercise.file_name());
    let position = message.lines().nth(1).and_then(|line| line.trim().strip_prefix(&file_prefix));
    let line = position.and_then(|position| position.split(':').next()?.parse().ok());

    let path = exercise.path();
    let mut text = message.replace(&file_prefix, &format!("--> {}:", display_path(&path)));
    text = text.replace("std::models::atomic", "std::sync::atomic"); // The checker's own path.
    if line.is_none() && text.contains("--> judge.rs:") {
        let judge = display_path(&exercise.folder.join("judge.rs"));
        text = text.replace("--> judge.rs:", &format!("--> {judge}:"));
        text += "\nThe judge uses the public items of your file, so keep their signatures.";
        text +=
            "\nIf the exercise has changed since you began it, `reset` gives you the new version.";
    }
    CompileError { line, text }
}

/// Returns the end of what was printed in a judge's last run, which is the one that failed.
fn last_run(output: &str) -> String {
    let output = output.rsplit(RUN_MARKER).next().unwrap_or_default().trim();
    let is_from_checker = |line: &str| CHECKER_LINES.iter().any(|start| line.starts_with(start));
    let lines: Vec<_> = output.lines().filter(|line| !is_from_checker(line)).collect();
    lines[lines.len().saturating_sub(MAX_OUTPUT_LINES)..].join("\n")
}
