//! Runs the real program in a temporary folder, and observes it as a user would.
//!
//! Test lines have a key and a number, so a lost line shows up as a gap in the numbers, and a
//! duplicated line as a repetition.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use test_support::Process;

use crate::http::{self, Response};

pub(crate) const TOKEN: &str = "hunter2-hunter2-hunter2";
pub(crate) const TIMEOUT: Duration = Duration::from_mins(2);

/// An installation of the program that follows the folder `in` and the file `alone.log`.
///
/// The folder `pods` is not followed. All files outlive the process, until this is dropped.
pub(crate) struct Program {
    process: Option<Process>,
    folder: TempDir,
    /// The address for both HTTP and UDP.
    pub(crate) address: String,
    pub(crate) keep_megabytes: u16,
}

impl Program {
    pub(crate) fn start() -> Self {
        let mut program = Self::prepare();
        program.restart();
        program
    }

    pub(crate) fn prepare() -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("in")).unwrap();
        fs::create_dir(folder.path().join("pods")).unwrap();
        // With a loopback address of its own, no other test can take the port during a restart.
        let ip = Ipv4Addr::new(127, fastrand::u8(1..255), fastrand::u8(..), fastrand::u8(1..255));
        let address = format!("{ip}:{}", fastrand::u16(20_000..30_000));
        Self { process: None, folder, address, keep_megabytes: 1000 }
    }

    #[track_caller]
    pub(crate) fn restart(&mut self) {
        assert!(self.try_restart(), "the program did not start: {}", self.log());
    }

    /// Restarts the program, and returns whether it serves requests or has refused to start.
    pub(crate) fn try_restart(&mut self) -> bool {
        self.spawn();
        let is_serving = || self.request("GET /live.css", "").is_ok();
        assert!(eventually(|| is_serving() || self.log().contains("ERROR")));
        is_serving()
    }

    /// Kills the program if it is running, and starts it without waiting until it is ready.
    pub(crate) fn spawn(&mut self) {
        self.kill();
        let mut command = Command::new("sh");
        // With SIGXFSZ ignored, a write beyond the file size limit fails instead of being fatal.
        command.args(["-c", r#"trap '' XFSZ; exec "$0" "$@""#, env!("CARGO_BIN_EXE_logs")]);
        command.args(["in", "alone.log", "--store", "store"]);
        command.args(["--listen", &self.address, "--udp", &self.address]);
        command.args(["--keep", &self.keep_megabytes.to_string()]);
        command.env("LOGS_TOKEN", TOKEN).current_dir(&self.folder);
        command.stderr(File::create(self.path("stderr")).unwrap());
        self.process = Some(Process::spawn(&mut command));
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.process().signal("TERM");
        self.process().exit_status()
    }

    pub(crate) fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("the program was started")
    }

    /// Simulates a full disk: the running program can write only the first 4 kB of a file.
    pub(crate) fn fill_disk(&mut self) {
        let pid = self.process().id().to_string();
        let status = Command::new("prlimit").args(["--pid", &pid, "--fsize=4096"]).status();
        assert!(status.unwrap().success());
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        append(&self.path(name), text);
    }

    /// Returns what the program has logged since its last start.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.path("stderr")).unwrap()
    }

    pub(crate) fn request(&self, request: &str, body: &str) -> io::Result<Response> {
        http::send(&self.address, request, TOKEN, body)
    }

    /// Returns the stored lines that contain `filter`.
    pub(crate) fn text(&self, filter: &str) -> String {
        self.request(&format!("GET /text?q={filter}"), "").unwrap().body
    }

    /// Returns the numbers of the stored lines of [`numbered`] or [`documents`], sorted.
    pub(crate) fn numbers(&self, key: &str) -> Vec<usize> {
        let marker = format!("{key}:");
        let number = |line: &str| line.split_once(&marker)?.1.split(';').next()?.parse().ok();
        let mut numbers: Vec<usize> = self.text(&marker).lines().filter_map(number).collect();
        numbers.sort_unstable();
        numbers
    }

    /// Waits until the lines `0..count` are stored, and checks that none is stored twice.
    #[track_caller]
    pub(crate) fn assert_each_once(&self, key: &str, count: usize) {
        eventually(|| self.numbers(key).len() >= count);
        // Each new file needs another scan. When the second is stored, a file that the first scan
        // has wrongly opened again has had its turn.
        for _ in 0..2 {
            let marker = format!("marker{}", fastrand::u64(..));
            self.write(&format!("in/{marker}.log"), &format!("{marker}\n"));
            assert!(eventually(|| self.text(&marker).contains(&marker)));
        }
        let numbers = self.numbers(key);
        let stored = numbers.len();
        assert!(numbers.into_iter().eq(0..count), "{stored} lines of {key}, expected 0..{count}");
    }
}

/// Appends to a file, and creates it if necessary.
pub(crate) fn append(path: &Path, text: &str) {
    let mut file = File::options().create(true).append(true).open(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

/// Returns the line `KEY:NUMBER;` for each of the numbers.
pub(crate) fn numbered(key: &str, numbers: Range<usize>) -> String {
    numbers.fold(String::new(), |text, number| text + &format!("{key}:{number};\n"))
}

/// Returns the body of a `_bulk` request, with numbered documents of about 100 bytes.
pub(crate) fn documents(key: &str, numbers: Range<usize>) -> String {
    let mut body = String::new();
    for line in numbered(key, numbers).lines() {
        body += &format!("{{\"index\":{{}}}}\n{{\"message\":\"{line:.<90}\"}}\n");
    }
    body
}

/// Polls until the condition holds. Returns false after a timeout.
pub(crate) fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if condition() {
            return true;
        }
        pause(50);
    }
    false
}

#[expect(clippy::disallowed_methods, reason = "another process can only be polled or paced")]
pub(crate) fn pause(milliseconds: u64) {
    thread::sleep(Duration::from_millis(milliseconds));
}
