//! Runs the real program in a temporary folder, and observes it as a user would.
//!
//! A test writes log files into the folder of a [`Program`], and then searches for their lines over
//! HTTP. The program reads files in the background, so the assertions poll until they hold. The
//! folder outlives the process, which lets a test kill the program and check what it recovers.

mod files;
mod http;
mod lines;

use std::io::{BufReader, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tempfile::TempDir;
use test_support::Process;

pub(crate) use self::files::{append, gzip, truncate};
pub(crate) use self::http::post;
pub(crate) use self::lines::{documents, filler, numbered};

/// The token that the program is configured with.
pub(crate) const TOKEN: &str = "hunter2-hunter2-hunter2";
/// The HTTP header that presents [`TOKEN`].
pub(crate) const AUTHORIZED: &str = "Authorization: Bearer hunter2-hunter2-hunter2";
/// A shell command after which no file can grow beyond 50 kB, as if the disk were full.
pub(crate) const FULL_DISK: &str = "ulimit -S -f 100;";
/// The program's time zone, UTC+2, in the notation of the `TZ` variable.
pub(crate) const TIME_ZONE: &str = "EET-2";

const HTTP_PORT: u16 = 8071;
const TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL_MILLIS: u64 = 50;

/// An installation of the program that reads the folder `in` and the file `alone.log`.
///
/// Dropping it kills the process and deletes the files.
pub(crate) struct Program {
    /// `None` while the program is not running.
    process: Option<Process>,
    folder: TempDir,
    /// The address of the web server, which stays the same across restarts.
    pub(crate) address: String,
    /// The address of the syslog listener, which changes with every restart.
    pub(crate) syslog: String,
}

impl Program {
    /// Starts the program with the default settings, and waits until it is reading files.
    pub(crate) fn start() -> Self {
        let mut program = Self::prepare("");
        program.restart();
        program
    }

    /// Prepares the folder without starting the program. `settings` go into the configuration.
    pub(crate) fn prepare(settings: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("in")).unwrap();
        fs::write(folder.path().join("in/first.log"), "it begins\n").unwrap();

        let address = format!("{}:{HTTP_PORT}", private_loopback());
        let config = format!(
            "token = '{TOKEN}'\n\
             listen = '{address}'\n\
             syslog = '127.0.0.1:0'\n\
             files = ['in', 'alone.log']\n\
             {settings}"
        );
        fs::write(folder.path().join("logs.toml"), config).unwrap();
        Self { process: None, folder, address, syslog: String::new() }
    }

    /// Restarts the program and waits for its first scan, after which new files are read in full.
    pub(crate) fn restart(&mut self) {
        self.restart_after("");
        self.wait_for("begins", "it begins");
    }

    /// Kills the program, and starts it in a shell that first runs the commands in `setup`.
    pub(crate) fn restart_after(&mut self, setup: &str) {
        self.kill();
        let mut process = Process::spawn(&mut self.command(setup));
        let syslog_port = process.word_after("syslog 127.0.0.1:");
        self.syslog = format!("127.0.0.1:{syslog_port}");
        self.process = Some(process);
    }

    /// Builds a command that runs the shell commands in `setup` and then the program.
    pub(crate) fn command(&self, setup: &str) -> Command {
        let executable = env!("CARGO_BIN_EXE_logs");
        // With SIGXFSZ ignored, a write beyond the file size limit fails instead of being fatal.
        let script = format!("trap '' XFSZ; {setup} exec {executable} logs.toml");
        let mut command = Command::new("sh");
        command.args(["-c", &script]);
        command.current_dir(self.folder.path());
        command.env("TZ", TIME_ZONE);
        command.stderr(Stdio::null());
        command
    }

    /// Kills the program, if it is running, without letting it clean up.
    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Stops the program with SIGTERM, as systemd does, and waits for it to exit.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.process().signal("TERM");
        self.process.take().unwrap().exit_status()
    }

    pub(crate) fn process(&self) -> &Process {
        self.process.as_ref().expect("the program is running")
    }

    /// Simulates a full disk: the running program cannot grow any file beyond `max_file_size`.
    pub(crate) fn fill_disk(&self, max_file_size: u64) {
        self.limit_file_size(&max_file_size.to_string());
    }

    /// Undoes [`Self::fill_disk`] or [`FULL_DISK`].
    pub(crate) fn free_disk(&self) {
        self.limit_file_size("unlimited");
    }

    /// Returns the path of a file in the program's folder.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Appends to a file in the program's folder, and creates it if necessary.
    pub(crate) fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        append(&self.path(name)).write_all(text.as_ref()).unwrap();
    }

    /// Logs so much [`filler`] that the store has to write its recent lines to blocks.
    #[track_caller]
    pub(crate) fn move_recent_lines_to_blocks(&self) {
        let text = filler("filler", 7);
        let last_number = text.lines().count() - 1;
        self.write("in/filler.log", text);
        self.wait_for(&format!("\"filler {last_number}\""), "filler");
    }

    /// Sends a GET request, and returns a reader of the raw response, including its headers.
    pub(crate) fn request(&self, path: &str, token: &str) -> BufReader<TcpStream> {
        http::start_get(&self.address, path, token)
    }

    /// Sends an authorized GET request, and returns the body of the response.
    pub(crate) fn get(&self, path: &str) -> String {
        http::get(&self.address, path, TOKEN)
    }

    /// Returns the first page of the lines that match a query, as plain text.
    pub(crate) fn search(&self, query: &str) -> String {
        self.get(&search_path(query))
    }

    /// Waits until the health check reports that the program cannot do its work.
    #[track_caller]
    pub(crate) fn wait_until_not_ready(&self) {
        assert!(eventually(|| self.get("/health").contains("not ready")));
    }

    /// Waits until the result of a search contains `expected`, and returns it.
    #[track_caller]
    pub(crate) fn wait_for(&self, query: &str, expected: &str) -> String {
        let mut result = String::new();
        let is_found = eventually(|| {
            result = self.search(query);
            result.contains(expected)
        });
        assert!(is_found, "`{query}` never found `{expected}`, but:\n{result:.2000}");
        result
    }

    /// Returns the number after `key` in every stored line, in ascending order.
    pub(crate) fn numbers(&self, key: &str) -> Vec<usize> {
        let mut numbers = Vec::new();
        let mut path = search_path(key);
        loop {
            let page = self.get(&path);
            numbers.extend(page.lines().filter_map(|line| lines::number_after(key, line)));
            // If older lines match too, the page ends with the cursor of the next page.
            let Some((_, cursor)) = page.split_once("&before=") else { break };
            path = format!("{}&before={}", search_path(key), cursor.trim());
        }
        numbers.sort_unstable();
        numbers
    }

    /// Waits until the lines `0..count` of [`numbered`] or [`documents`] are all stored.
    #[track_caller]
    pub(crate) fn assert_each_at_least_once(&self, key: &str, count: usize) {
        let mut missing = None;
        eventually(|| {
            let numbers = self.numbers(key);
            missing = (0..count).find(|number| numbers.binary_search(number).is_err());
            missing.is_none()
        });
        assert_eq!(missing, None, "a line of {key} is missing");
    }

    /// Waits for the lines `0..count` of [`numbered`], and checks that none is stored twice.
    #[track_caller]
    pub(crate) fn assert_each_once(&self, key: &str, count: usize) {
        self.assert_each_at_least_once(key, count);
        // A new archive is the slowest thing to be read, so any duplicate is stored before it.
        let marker = format!("in/end-{key}.log.1");
        self.write(&marker, format!("finished {key}!\n"));
        gzip(&self.path(&marker));
        self.wait_for(&format!("\"finished {key}\""), "finished");
        assert_eq!(self.numbers(key).len(), count, "lines of {key} were stored twice");
    }

    fn limit_file_size(&self, limit: &str) {
        let mut prlimit = Command::new("prlimit");
        prlimit.args(["--pid", &self.process().id().to_string()]);
        // The colon sets only the soft limit, which can be raised again.
        prlimit.arg(format!("--fsize={limit}:"));
        let status = prlimit.status().unwrap();
        assert!(status.success(), "{prlimit:?}");
    }
}

/// Polls until the condition holds. Returns false after a timeout.
pub(crate) fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if condition() {
            return true;
        }
        pause(POLL_INTERVAL_MILLIS);
    }
    false
}

#[expect(clippy::disallowed_methods, reason = "another process can only be polled or paced")]
pub(crate) fn pause(milliseconds: u64) {
    thread::sleep(Duration::from_millis(milliseconds));
}

/// Returns a random loopback address, so that no other test can take the port during a restart.
fn private_loopback() -> Ipv4Addr {
    Ipv4Addr::new(127, fastrand::u8(1..255), fastrand::u8(1..255), fastrand::u8(1..255))
}

fn search_path(query: &str) -> String {
    format!("/text?q={}", utf8_percent_encode(query, NON_ALPHANUMERIC))
}
