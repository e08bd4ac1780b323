//! Runs one test in a process of its own, and stops it if it hangs.
//!
//! A timeout would have to be long enough for a busy machine, and many mutants hang. So the limits
//! are on the CPU time of a test and on the time for which all its threads are blocked. Neither
//! depends much on the load. Both are read from `/proc`, which needs Linux.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

/// A mutant may take this many times as long as the original, plus `ALLOWANCE`.
const SLOWDOWN: u32 = 10;
/// This is long enough for a test that waits for a retry timer in only some of its runs.
const ALLOWANCE: Duration = Duration::from_secs(3);
/// The limit for a test of the original.
const MAX_TIME: Duration = Duration::from_mins(2);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The unit of CPU time in `/proc`.
const TICK: Duration = Duration::from_millis(10);
/// Failures of interleave that show only that a mutant takes other steps, and not that it is wrong.
const FALSE_ALARMS: [&str; 2] = ["schedules passed, and there are more", "the trace differs from"];

/// The file in the package's folder to which a failing simulation writes its message diagram.
pub(crate) const DIAGRAM: &str = "diagram.html";

/// A test, and what it does without a mutant.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Test {
    /// The program's folder and the name of the test, as in `schedules lock::guarantees::a_test`.
    pub(crate) name: String,
    pub(crate) program: PathBuf,
    pub(crate) usage: Usage,
    /// The mutants in the functions that it calls.
    pub(crate) reaches: Vec<usize>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Usage {
    pub(crate) cpu: Duration,
    pub(crate) blocked: Duration,
}

pub(crate) struct Run {
    pub(crate) outcome: Outcome,
    pub(crate) output: String,
    usage: Usage,
}

#[derive(PartialEq)]
pub(crate) enum Outcome {
    Passed,
    Failed,
    Stopped,
}

/// Runs each test of a program without a mutant. `folder` is the package's folder.
pub(crate) fn measure_tests(program: &Path, folder: &Path) -> Result<Vec<Test>> {
    let file_name = program.file_name().unwrap_or_default().to_string_lossy();
    let target = file_name.split('-').next().unwrap_or_default();
    // The target `all_schedules` is in the folder `schedules`.
    let kind = target.trim_start_matches("all_");
    let list = String::from_utf8(Command::new(program).arg("--list").output()?.stdout)?;

    let mut tests = Vec::new();
    for name in list.lines().filter_map(|line| line.strip_suffix(": test")) {
        // A stress test finds a bug only by luck, so it would kill other mutants in every run.
        if name.contains("stress::") {
            continue;
        }
        let mut test = Test {
            name: format!("{kind} {name}"),
            program: program.to_owned(),
            usage: Usage::default(),
            reaches: Vec::new(),
        };
        let Run { outcome, output, usage } = test.run(None, folder)?;
        ensure!(outcome == Outcome::Passed, "{name} fails without a mutant:\n{output}");
        for list in output.lines().filter_map(|line| line.strip_prefix("reached mutants ")) {
            test.reaches.extend(serde_json::from_str::<Vec<usize>>(list)?);
        }
        test.usage = usage;
        tests.push(test);
    }
    Ok(tests)
}

impl Test {
    pub(crate) fn run(&self, mutant: Option<usize>, folder: &Path) -> Result<Run> {
        let log_path = folder.join("output.txt");
        let log = File::create(&log_path)?;
        let mut child = Command::new(&self.program)
            .args(self.name.split(' ').skip(1))
            .args(["--exact", "--nocapture"])
            .env("MUTANT", mutant.map(|number| number.to_string()).unwrap_or_default())
            .env("CARGO_MANIFEST_DIR", folder)
            .env("PROJECT_DIAGRAM", DIAGRAM)
            .env("RUST_BACKTRACE", "0")
            // The same seeds must run everywhere, or the survivors would differ.
            .env_remove("CI")
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;

        let limit = |original| mutant.map_or(MAX_TIME, |_| original * SLOWDOWN + ALLOWANCE);
        let process = PathBuf::from(format!("/proc/{}", child.id()));
        let mut usage = Usage::default();
        let mut interval = MIN_POLL_INTERVAL;
        let mut outcome = loop {
            #[expect(clippy::disallowed_methods, reason = "`/proc` can only be polled")]
            thread::sleep(interval);
            usage.cpu = cpu_time(&process).unwrap_or(usage.cpu);
            if let Some(status) = child.try_wait()? {
                break if status.success() { Outcome::Passed } else { Outcome::Failed };
            }
            if is_blocked(&process) {
                usage.blocked += interval;
            }
            if usage.cpu > limit(self.usage.cpu) || usage.blocked > limit(self.usage.blocked) {
                child.kill()?;
                child.wait()?;
                break Outcome::Stopped;
            }
            interval = MAX_POLL_INTERVAL.min(interval + MIN_POLL_INTERVAL);
        };
        let output = String::from_utf8_lossy(&fs::read(log_path)?).into_owned();
        if mutant.is_some() && FALSE_ALARMS.iter().any(|message| output.contains(message)) {
            outcome = Outcome::Passed;
        }
        Ok(Run { outcome, output, usage })
    }
}

fn cpu_time(process: &Path) -> Option<Duration> {
    const USER_TICKS: usize = 11;
    const SYSTEM_TICKS: usize = 12;
    let fields = status_fields(process)?;
    let ticks = |index: usize| fields.get(index)?.parse::<u32>().ok();
    Some(TICK * (ticks(USER_TICKS)? + ticks(SYSTEM_TICKS)?))
}

fn is_blocked(process: &Path) -> bool {
    let mut threads = fs::read_dir(process.join("task")).into_iter().flatten().flatten();
    threads.all(|thread| status_fields(&thread.path()).is_some_and(|fields| fields[0] == "S"))
}

/// Returns the fields after the name in a `stat` file. The first one is the state.
fn status_fields(folder: &Path) -> Option<Vec<String>> {
    let text = fs::read_to_string(folder.join("stat")).ok()?;
    Some(text.rsplit_once(") ")?.1.split(' ').map(str::to_owned).collect())
}
