//! Runs the tests of one binary, each in a process of its own, and prints the results.
//!
//! In each of those processes, `interleave::runner` explores the test's schedules and writes a
//! report to stderr. The *budget* is the CPU time that it normally spends on each of
//! its two searches.

use std::fs::File;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::Write as _;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context as _, Result, bail, ensure};

use crate::args::{Args, MAX_DELAY, Mode, quote};
use crate::report::{Coverage, Finding, Report, Summary, plural};
use crate::tokio::MULTI_THREAD;
use crate::{ARGS, FAILED, SCRATCH, STATUS, status_byte, watchdog, wrapper};

/// Longer test names do not move the column of results further to the right.
const MAX_NAME_WIDTH: usize = 56;

/// A single run may take this multiple of the budget.
const MAX_BUDGETS: u32 = 10;

/// How much real time a test binary gets to start and to list its tests.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// A test is killed after this multiple of its budget in real time, plus [`START_TIMEOUT`]. The
/// runner's own limits count CPU time, but they work inside the test's process, which the test can
/// break. This is the last resort, and so long that no load on the machine should reach it.
const WATCHDOG_BUDGETS: u32 = 1_000;

/// Runs the test binary that cargo names in `words`.
pub(crate) fn run(words: &[String]) -> Result<ExitCode> {
    let binary = Binary::new(Path::new(words.first().context("the test binary is missing")?))?;
    let args = Args::parse(&serde_json::from_str::<Vec<String>>(&env::var(ARGS)?)?)?;
    if let Ok(reason) = fs::read_to_string(wrapper::error_file(&binary.path))
        && matches!(args.mode, Mode::Test)
    {
        bail!("cannot explore `{}`, because {reason}", binary.crate_name);
    }
    let skip_reason = fs::read_to_string(wrapper::skip_file(&binary.path)).ok();
    match (&args.mode, skip_reason) {
        (Mode::Test, Some(reason)) => {
            println!("skipped all tests of {}: {reason}\n", binary.crate_name);
            record_status(Coverage::Unexplored as u8)
        }
        (Mode::Test, None) if args.test_options.iter().any(|arg| arg == "--list") => {
            print!("{}", binary.list_as_text(&args.test_options)?);
            Ok(ExitCode::SUCCESS)
        }
        (Mode::Test, None) => explore_all(&binary, &args),
        (Mode::Replay { test, schedule }, _) => match binary.find(test)? {
            Some(name) => record_status(replay(&binary, name, schedule)?),
            None => Ok(ExitCode::SUCCESS),
        },
    }
}

/// Appends a byte to the [`STATUS`] file, which the parent
/// `cargo interleave` process reads. Returns success, so that cargo prints no error of its own.
fn record_status(status: u8) -> Result<ExitCode> {
    let mut file = File::options().create(true).append(true).open(env::var(STATUS)?)?;
    file.write_all(&[status])?;
    Ok(ExitCode::SUCCESS)
}

/// A test binary, which cargo names `CRATE-HASH`.
struct Binary {
    path: PathBuf,
    crate_name: String,
}

impl Binary {
    fn new(path: &Path) -> Result<Self> {
        let file_name = path.file_name().unwrap_or_default().to_string_lossy();
        let (crate_name, _hash) = file_name.rsplit_once('-').context("this is no test binary")?;
        Ok(Self { path: path.to_owned(), crate_name: crate_name.to_owned() })
    }

    /// Returns what the binary prints for `--list`.
    fn list_as_text(&self, test_options: &[String]) -> Result<String> {
        let mut command = Command::new(&self.path);
        command.arg("--list").args(test_options.iter().filter(|option| *option != "--list"));
        let output = watchdog::run(command.stdout(Stdio::piped()), START_TIMEOUT)?;
        let name = &self.crate_name;
        let output = output.with_context(|| format!("`{name}` hangs before its tests start"))?;
        ensure!(output.status.success(), "`{name}` cannot list its tests ({})", output.status);
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Returns the names of the tests that `test_options` select, including ignored ones.
    fn list(&self, test_options: &[String]) -> Result<Vec<String>> {
        let list = self.list_as_text(test_options)?;
        let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
        Ok(names.map(str::to_owned).collect())
    }

    /// Returns the names of the tests that `cargo test` would run.
    fn tests_to_run(&self, test_options: &[String]) -> Result<Vec<String>> {
        let mut tests = self.list(test_options)?;
        if !test_options.iter().any(|arg| arg == "--ignored" || arg == "--include-ignored") {
            let ignored = self.list(&["--ignored".to_owned()])?;
            tests.retain(|test| !ignored.contains(test));
        }
        Ok(tests)
    }

    /// Returns the name of `test` without its crate, if the test is in this binary.
    fn find<'t>(&self, test: &'t str) -> Result<Option<&'t str>> {
        let Some((crate_name, name)) = test.split_once("::") else { return Ok(None) };
        if crate_name != self.crate_name || !self.list(&[])?.iter().any(|listed| listed == name) {
            return Ok(None);
        }
        Ok(Some(name))
    }

    /// Returns the command that runs one test.
    fn command(&self, name: &str, folder: &TemporaryFolder) -> Command {
        let mut command = Command::new(&self.path);
        command.args(["--exact", name, "--include-ignored", "--nocapture", "--quiet"]);
        command.env("TMPDIR", &folder.path);
        command
    }

    /// Explores one test in a process of its own, and returns what that process reports.
    fn explore(&self, name: &str, args: &Args) -> Result<Finding> {
        let budget = args.budget;
        let folder = TemporaryFolder::new(self, name)?;
        let mut command = self.command(name, &folder);
        command.env("INTERLEAVE_SEED", args.seed.to_string());
        let run_timeout = budget.saturating_mul(MAX_BUDGETS);
        command.env("INTERLEAVE_BUDGET", budget.as_secs_f64().to_string());
        command.env("INTERLEAVE_RUN_TIMEOUT", run_timeout.as_secs_f64().to_string());
        // Expected panics happen in every run, and a backtrace takes longer than a thousand runs.
        command.env("RUST_BACKTRACE", "0");
        command.stdout(Stdio::null()).stderr(Stdio::piped());
        let timeout = budget.saturating_mul(WATCHDOG_BUDGETS).saturating_add(START_TIMEOUT);
        let Some(output) = watchdog::run(&mut command, timeout)? else {
            let report = Report::Unclear(format!("it did not end within {} s", timeout.as_secs()));
            return Ok(Finding::parse("", report));
        };
        let without_report = if output.status.success() {
            Report::Skipped("it ran without the checker".to_owned())
        } else {
            Report::Unclear(format!("its process ended without a result ({})", output.status))
        };
        Ok(Finding::parse(&String::from_utf8_lossy(&output.stderr), without_report))
    }
}

/// The temporary folder of one test. Dropping it removes what the test has left there.
///
/// A test may depend on the path, so that is the same every time. It is in the target directory,
/// where `cargo clean` or the next run removes it if this process is killed.
struct TemporaryFolder {
    path: PathBuf,
    /// Makes another command wait that runs the same test.
    _lock: File,
}

impl TemporaryFolder {
    fn new(binary: &Binary, test: &str) -> Result<Self> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((&binary.path, test));
        let path = PathBuf::from(env::var(SCRATCH)?).join(format!("tmp/{hash:016x}"));
        fs::create_dir_all(&path)?;
        let lock = File::open(&path)?;
        lock.lock()?;
        Ok(Self { path, _lock: lock })
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        if fs::remove_dir_all(&self.path).is_err() {
            // The test has made a folder read-only.
            _ = Command::new("chmod").args(["-R", "u+rwx"]).arg(&self.path).status();
            if let Err(error) = fs::remove_dir_all(&self.path) {
                eprintln!("warning: cannot remove {}: {error}", self.path.display());
            }
        }
    }
}

/// Runs a test under one schedule, and returns its exit status.
fn replay(binary: &Binary, name: &str, schedule: &str) -> Result<u8> {
    let folder = TemporaryFolder::new(binary, name)?;
    let status = binary.command(name, &folder).env("INTERLEAVE_REPLAY", schedule).status()?;

    let path = quote(&binary.path.to_string_lossy());
    let setting = |variable| Some(format!("{variable}={} ", env::var(variable).ok()?));
    let settings: String = [MAX_DELAY, MULTI_THREAD].into_iter().filter_map(setting).collect();
    let settings = format!("{settings}TMPDIR={} ", quote(&folder.path.to_string_lossy()));
    let schedule = quote(schedule);
    println!("\nTo run this schedule in a debugger:");
    println!(
        "  {settings}INTERLEAVE_REPLAY={schedule} rust-gdb --args {path} --exact {name} --nocapture\n"
    );
    Ok(status_byte(status))
}

/// Explores the selected tests of a binary, and ends with a summary.
fn explore_all(binary: &Binary, args: &Args) -> Result<ExitCode> {
    let start = Instant::now();
    let selected = binary.list(&args.test_options)?.len();
    if selected == 0 {
        return Ok(ExitCode::SUCCESS);
    }
    let tests = binary.tests_to_run(&args.test_options)?;
    let count = plural(tests.len(), "test");
    println!("exploring {count} of {}, {} s each", binary.crate_name, args.budget.as_secs_f64());

    let mut summary = Summary::new(selected - tests.len());
    explore_in_parallel(binary, &tests, args, &mut summary)?;

    println!("{}, in {:.1} s\n", summary.describe(), start.elapsed().as_secs_f64());
    if summary.failed > 0 {
        return Ok(ExitCode::from(FAILED));
    }
    if tests.is_empty() {
        return Ok(ExitCode::SUCCESS); // All are ignored.
    }
    record_status(summary.coverage() as u8)
}

/// Lets worker threads explore the tests, while this thread counts and prints their results.
fn explore_in_parallel(
    binary: &Binary,
    tests: &[String],
    args: &Args,
    summary: &mut Summary,
) -> Result<()> {
    let crate_name = &binary.crate_name;
    let width = tests.iter().map(String::len).max().unwrap_or(0).min(MAX_NAME_WIDTH);
    let queue = &Mutex::new(tests.iter());
    let next_test = || queue.lock().expect("taking a test does not panic").next();
    thread::scope(|scope| {
        let (sender, results) = mpsc::sync_channel(1);
        for _ in 0..test_threads(&args.test_options) {
            let sender = sender.clone();
            scope.spawn(move || {
                while let Some(name) = next_test() {
                    _ = sender.send((name, binary.explore(name, args)));
                }
            });
        }
        drop(sender);
        for (name, result) in results {
            let finding = result?;
            let report = &finding.report;
            summary.count(report);
            if let Some(verdict) = finding.verdict() {
                println!("{name:width$}  {verdict}");
            }
            if let Some(details) = report.details(&format!("{crate_name}::{name}"), args)? {
                println!("{details}");
            }
        }
        Ok(())
    })
}

/// Returns how many tests to run at once, by the rules of `cargo test`.
fn test_threads(test_options: &[String]) -> usize {
    let requested =
        test_threads_option(test_options).or_else(|| env::var("RUST_TEST_THREADS").ok());
    match requested.and_then(|number| number.parse::<NonZero<usize>>().ok()) {
        Some(threads) => threads.get(),
        None => thread::available_parallelism().map_or(1, NonZero::get),
    }
}

/// Returns the `N` in `--test-threads N` or `--test-threads=N`.
fn test_threads_option(test_options: &[String]) -> Option<String> {
    let words: Vec<_> = test_options.iter().flat_map(|option| option.split('=')).collect();
    let position = words.iter().position(|word| *word == "--test-threads")?;
    words.get(position + 1).copied().map(str::to_owned)
}
