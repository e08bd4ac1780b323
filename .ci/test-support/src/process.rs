//! Child processes that a test can kill, pause, and give a wrong clock.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Sets reports apart from the output of the test harness.
const REPORT_PREFIX: &str = "> ";

/// Sends a line from a child process to the test that started it.
pub fn report(line: &str) {
    println!("{REPORT_PREFIX}{line}");
}

/// An ignored test of the current test binary, run as a child process. It is killed on drop.
#[derive(Debug)]
pub struct Process {
    child: Child,
    lines: mpsc::Receiver<String>,
}

impl Process {
    /// Starts the test with the given full name and additional environment variables.
    pub fn start(test: &str, variables: &[(&str, &str)]) -> Self {
        let mut child = Command::new(env::current_exe().unwrap())
            .args(["--exact", test, "--ignored", "--nocapture"])
            .envs(variables.iter().copied())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();

        let stdout = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = mpsc::channel(1_000);
        thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                let Some(line) = line.strip_prefix(REPORT_PREFIX) else { continue };
                let Ok(()) = sender.blocking_send(line.to_owned()) else { return };
            }
        });
        Self { child, lines }
    }

    /// Waits for the next line that the process [`report`]s. Returns `None` once it has exited.
    pub async fn next_line(&mut self) -> Option<String> {
        timeout(Duration::from_mins(2), self.lines.recv()).await.expect("the process hangs")
    }

    /// Skips lines until one starts with `prefix`, and returns the rest of that line.
    pub async fn wait_for(&mut self, prefix: &str) -> String {
        let search = async {
            loop {
                let line = self.next_line().await?;
                if let Some(rest) = line.strip_prefix(prefix) {
                    return Some(rest.to_owned());
                }
            }
        };
        let found = timeout(Duration::from_secs(30), search).await.ok().flatten();
        found.unwrap_or_else(|| panic!("the process did not report {prefix:?}"))
    }

    /// Returns the unread lines that have arrived so far.
    pub fn take_lines(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        while let Ok(line) = self.lines.try_recv() {
            lines.push(line);
        }
        lines
    }

    /// Waits for the process to exit, and returns its unread lines.
    pub async fn wait(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        while let Some(line) = self.next_line().await {
            lines.push(line);
        }
        lines
    }

    /// Kills the process with `SIGKILL`, and returns its unread lines.
    pub async fn kill(&mut self) -> Vec<String> {
        self.signal("KILL");
        self.wait().await
    }

    /// Pauses the process with `SIGSTOP`.
    pub fn pause(&self) {
        self.signal("STOP");
    }

    /// Resumes the process if it is paused.
    pub fn resume(&self) {
        self.signal("CONT");
    }

    fn signal(&self, name: &str) {
        let pid = self.child.id().to_string();
        let status = Command::new("kill").args(["-s", name, &pid]).status().unwrap();
        assert!(status.success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A library that shifts the wall clock of a [`Process`]. Keep it alive while the process runs.
#[derive(Debug)]
pub struct ClockShift {
    library: String,
    file: String,
    _folder: TempDir,
}

impl ClockShift {
    /// Compiles the library. With a positive number of seconds, the clock is ahead.
    pub fn new(seconds: i64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let source = folder.path().join("clock.c");
        let library = folder.path().join("clock.so").display().to_string();

        fs::write(&source, include_str!("clock.c")).unwrap();
        let mut compiler = Command::new("cc");
        let status = compiler.args(["-shared", "-fPIC", "-o", &library]).arg(&source).status();
        assert!(status.unwrap().success());

        let file = folder.path().join("seconds").display().to_string();
        let shift = Self { library, file, _folder: folder };
        shift.set(seconds);
        shift
    }

    /// Changes the shift, which makes the clocks of running processes jump.
    pub fn set(&self, seconds: i64) {
        let draft = format!("{}.new", self.file);
        fs::write(&draft, seconds.to_string()).unwrap();
        fs::rename(draft, &self.file).unwrap();
    }

    /// Returns the environment variables to start the process with.
    pub fn variables(&self) -> [(&str, &str); 2] {
        [("LD_PRELOAD", &self.library), ("CLOCK_SHIFT_FILE", &self.file)]
    }
}
