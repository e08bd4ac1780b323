//! Compiles an exercise with its judge, and runs the result.
//!
//! This calls rustc directly, with the libraries that cargo built for the runner itself. Cargo would
//! spend a good part of the second that a reader is willing to wait on checking the workspace.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};
use std::{env, fs, io};

use exercises::report::{Failure, REPORT_FILE, RUN_MARKER, Report};

use crate::exercise::{Exercise, shown};
use crate::process::{self, Cancel};

/// How long a judge may run, unless `EXERCISES_TIMEOUT` gives another number of seconds.
const JUDGE_TIMEOUT: Duration = Duration::from_secs(10);

const COMPILER_TIMEOUT: Duration = Duration::from_mins(5);

/// A work directory of this age was left behind by a runner that was interrupted.
const STALE_AGE: Duration = Duration::from_hours(1);

/// How many lines of the reader's own output are shown.
const MAX_OUTPUT_LINES: usize = 20;

/// Shuttle, on which the checker runs, prints lines that start like this for a failure.
const CHECKER_LINES: [&str; 2] = ["test panicked ", "Test deadlocked, "];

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

#[derive(Debug)]
pub(crate) struct CompileError {
    /// The line, if the error is in the reader's file.
    pub(crate) line: Option<usize>,
    /// The error as rustc prints it.
    pub(crate) text: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Checker {
    /// This package's library, which is in the same directory as its dependencies.
    library: PathBuf,
    library_built: SystemTime,
    /// A directory below `target`. Deleting it loses no progress.
    cache: PathBuf,
    timeout: Duration,
}

impl Checker {
    pub(crate) fn new() -> io::Result<Self> {
        let program = env::current_exe()?;
        let (library_built, library) = newest_library(&program.with_file_name("deps"))
            .ok_or_else(|| io::Error::other("start the runner with `cargo run -p exercises`"))?;
        let cache = program.with_file_name("exercises-cache");
        for directory in ["work", "passed", "before-reset"] {
            fs::create_dir_all(cache.join(directory))?;
        }
        remove_stale(&cache.join("work"))?;
        let seconds = env::var("EXERCISES_TIMEOUT").ok().and_then(|text| text.parse().ok());
        let timeout = seconds.map_or(JUDGE_TIMEOUT, Duration::from_secs);
        Ok(Self { library, library_built, cache, timeout })
    }

    /// Judges `source` as the content of the exercise's file.
    pub(crate) fn check(
        &self,
        exercise: &Exercise,
        source: &str,
        cancel: &Cancel,
    ) -> io::Result<Verdict> {
        static CHECKS: AtomicUsize = AtomicUsize::new(0);
        let id = format!("{}-{}", std::process::id(), CHECKS.fetch_add(1, Ordering::SeqCst));
        let directory = self.cache.join("work").join(id);
        fs::create_dir_all(&directory)?;
        fs::write(directory.join(exercise.file_name()), source)?;
        fs::write(directory.join("judge.rs"), &exercise.judge)?;
        fs::write(directory.join("main.rs"), crate_root(exercise))?;

        let verdict = self.compile_and_run(exercise, &directory, cancel);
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

    /// Restores the broken program, and returns a message that says where the reader's version is.
    pub(crate) fn reset(&self, exercise: &Exercise) -> io::Result<String> {
        let mut message = format!("{} is the broken program again.\n", shown(&exercise.path()));
        if exercise.read().is_ok_and(|source| source != exercise.original) {
            let backup = self.cache.join("before-reset").join(exercise.file_name());
            fs::copy(exercise.path(), &backup)?;
            message += &format!("Your version is in {}.\n", shown(&backup));
        }
        fs::write(exercise.path(), &exercise.original)?;
        Ok(message)
    }

    fn pass_marker(&self, exercise: &Exercise, source: &str) -> PathBuf {
        let mut hasher = DefaultHasher::new();
        (source, &exercise.judge, self.library_built).hash(&mut hasher);
        self.cache.join("passed").join(format!("{:016x}", hasher.finish()))
    }

    fn compile_and_run(
        &self,
        exercise: &Exercise,
        directory: &Path,
        cancel: &Cancel,
    ) -> io::Result<Verdict> {
        let aborted = |reason: String, output| Ok(Verdict::Aborted { reason, output });
        let compiled = process::run(self.rustc(directory), COMPILER_TIMEOUT, cancel)?;
        let Some(status) = compiled.status else {
            return aborted("The compiler did not finish.".to_owned(), String::new());
        };
        if !status.success() {
            return Ok(Verdict::DoesNotCompile(compile_errors(exercise, &compiled.output)));
        }

        let mut judge = Command::new(directory.join(format!("main{}", env::consts::EXE_SUFFIX)));
        judge.current_dir(directory);
        let judged = process::run(judge, self.timeout, cancel)?;
        let output = last_run(&judged.output);
        let Some(status) = judged.status else {
            let seconds = self.timeout.as_secs();
            return aborted(
                format!("It was stopped after {seconds} s. Does a loop never end?"),
                output,
            );
        };
        let Ok(report) = fs::read(directory.join(REPORT_FILE)) else {
            return aborted(format!("The program ended early ({status})."), output);
        };
        Ok(match borsh::from_slice(&report)? {
            Report::Passes { schedules } => Verdict::Passes { schedules },
            Report::Fails(failure) => Verdict::Fails { failure, output },
        })
    }

    fn rustc(&self, directory: &Path) -> Command {
        let dependencies = self.library.parent().expect("the library is in a directory");
        let mut rustc = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
        rustc.current_dir(directory);
        rustc.args(["main.rs", "--edition=2024", "-Cdebuginfo=line-tables-only", "-Awarnings"]);
        rustc.arg(format!("--extern=exercises={}", self.library.display()));
        rustc.arg(format!("-Ldependency={}", dependencies.display()));
        rustc
    }
}

fn crate_root(exercise: &Exercise) -> String {
    let module = exercise.module();
    format!(
        "extern crate exercises as std;
         extern crate exercises as core;
         extern crate self as tokio;
         pub use exercises::tokio_api::*;
         mod {module};
         mod judge;
         fn main() {{ exercises::run(\"{module}.rs\", judge::scenarios) }}"
    )
}

/// Finds this package's library. There are several if cargo has built it with different features,
/// and the newest was built from the current source.
fn newest_library(directory: &Path) -> Option<(SystemTime, PathBuf)> {
    let libraries = fs::read_dir(directory).ok()?.flatten().filter(|entry| {
        entry.file_name().to_string_lossy().starts_with("libexercises-")
            && entry.path().extension().is_some_and(|extension| extension == "rlib")
    });
    libraries.filter_map(|entry| Some((modified(&entry)?, entry.path()))).max()
}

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

/// Splits rustc's output into errors, and makes their paths point at the real files.
fn compile_errors(exercise: &Exercise, output: &str) -> Vec<CompileError> {
    let path = exercise.path();
    let own_place = format!("--> {}:", exercise.file_name());
    let mut errors = Vec::new();
    for text in output.split("\n\n").map(str::trim_end) {
        if text.is_empty() || text.starts_with("error: aborting due to") {
            break;
        }
        let place = text.lines().nth(1).and_then(|line| line.trim().strip_prefix(&own_place));
        let line = place.and_then(|place| place.split(':').next()?.parse().ok());
        let mut text = text.replace(&own_place, &format!("--> {}:", shown(&path)));
        text = text.replace("std::models::atomic", "std::sync::atomic"); // The checker's own path.
        if line.is_none() && text.contains("--> judge.rs:") {
            let judge = shown(&path.with_file_name("judge.rs"));
            text = text.replace("--> judge.rs:", &format!("--> {judge}:"));
            text += "\nThe judge uses the public items of your file, so keep their signatures.";
        }
        errors.push(CompileError { line, text });
    }
    // Errors in the judge often only follow from those in the reader's file.
    if errors.iter().any(|error| error.line.is_some()) {
        errors.retain(|error| error.line.is_some());
    }
    errors
}

/// Returns the end of what was printed in a judge's last run, which is the one that failed.
fn last_run(output: &str) -> String {
    let output = output.rsplit(RUN_MARKER).next().unwrap_or_default().trim();
    let is_from_checker = |line: &str| CHECKER_LINES.iter().any(|start| line.starts_with(start));
    let lines: Vec<_> = output.lines().filter(|line| !is_from_checker(line)).collect();
    lines[lines.len().saturating_sub(MAX_OUTPUT_LINES)..].join("\n")
}
