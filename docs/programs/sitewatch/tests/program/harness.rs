//! Starts the program in a temporary folder, and talks to it over HTTP.
//!
//! A [`Program`] can be killed and restarted, and have its clock shifted or its disk broken. A
//! [`Database`] reads what it has stored. Everything here blocks, so the tests are plain functions.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::LazyLock;
use std::thread;
use std::time::{Duration, Instant};

use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Row as _};
use tempfile::{NamedTempFile, TempDir};
use test_support::{ClockShift, Process};
use tokio::runtime::Runtime;

pub(crate) const TIMEOUT: Duration = Duration::from_mins(2);
/// A shell prefix under which no file can grow beyond 4 kB, as if the disk were full.
pub(crate) const FULL_DISK: &str = "ulimit -S -f 8;";
/// The time after which `timeout` kills a copy of the program that should have exited, in seconds.
const RUN_TIMEOUT: &str = "100";

/// Runs the queries of every [`Database`], because sqlx has no blocking API.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

/// An installation of sitewatch, whose files and log outlive its restarts.
pub(crate) struct Program {
    /// `None` while the program is not running. Dropping the process kills it.
    process: Option<Process>,
    pub(crate) folder: TempDir,
    /// If this is set before a start, the test controls the program's wall clock.
    pub(crate) clock: Option<ClockShift>,
    /// The address that the program listens on, which changes with every start.
    pub(crate) address: String,
    stderr: NamedTempFile,
}

impl Program {
    /// Writes the configuration without starting the program.
    pub(crate) fn prepare(config: &str) -> Self {
        // Some tests open hundreds of connections.
        rlimit::increase_nofile_limit(1 << 16).unwrap();
        let program = Self {
            process: None,
            folder: tempfile::tempdir().unwrap(),
            clock: None,
            address: String::new(),
            stderr: NamedTempFile::new().unwrap(),
        };
        program.configure(config);
        program
    }

    pub(crate) fn start(config: &str) -> Self {
        let mut program = Self::prepare(config);
        program.restart();
        program
    }

    /// Starts the program with a clock that [`shift_clock`](Self::shift_clock) can change.
    pub(crate) fn start_with_clock(config: &str) -> Self {
        let mut program = Self::prepare(config);
        program.clock = Some(ClockShift::new(0));
        program.restart();
        program
    }

    /// Replaces the configuration file, which the program reads at its next start.
    pub(crate) fn configure(&self, config: &str) {
        // Unless the test says otherwise, alerts wait only briefly to be grouped with others.
        let group = if config.contains("group =") { "" } else { "group = 0.1" };
        let config = format!("listen = '127.0.0.1:0'\n{group}\n{config}");
        fs::write(self.path("sites.toml"), config).unwrap();
    }

    pub(crate) fn restart(&mut self) {
        self.restart_after("");
    }

    /// Kills the program, and starts it after some shell commands.
    pub(crate) fn restart_after(&mut self, shell: &str) {
        self.kill();
        // With `SIGXFSZ` ignored, a write beyond the file size limit fails as on a full disk.
        let script = format!("trap '' XFSZ; {shell} exec \"$0\" sites.toml");
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_sitewatch")]).current_dir(&self.folder);
        command.stderr(File::options().append(true).open(&self.stderr).unwrap());
        if let Some(clock) = &self.clock {
            command.envs(clock.variables());
        }
        let (process, port) = Process::spawn_server(&mut command);
        self.process = Some(process);
        self.address = format!("127.0.0.1:{port}");
    }

    /// Runs a second copy to its end, in the same folder.
    pub(crate) fn run(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new("timeout");
        command.args([RUN_TIMEOUT, env!("CARGO_BIN_EXE_sitewatch")]).args(arguments);
        command.current_dir(&self.folder).output().unwrap()
    }

    /// Runs a second copy that must fail, and returns its error message.
    #[track_caller]
    pub(crate) fn error_of(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Sends a signal, and checks that the program stops cleanly.
    #[track_caller]
    pub(crate) fn stop(&mut self, signal: &str) {
        let mut process = self.process.take().unwrap();
        process.signal(signal);
        assert!(process.exit_status().success(), "{}", self.log());
    }

    pub(crate) fn process(&self) -> &Process {
        self.process.as_ref().unwrap()
    }

    /// Sets how far the program's wall clock is ahead of the real one.
    pub(crate) fn shift_clock(&self, seconds: i64) {
        self.clock.as_ref().unwrap().set(seconds);
    }

    /// Makes all writes to files fail, or lets them succeed again.
    pub(crate) fn break_disk(&self, is_broken: bool) {
        let limit = if is_broken { "--fsize=0:" } else { "--fsize=unlimited:" };
        let id = self.process().id().to_string();
        let status = Command::new("prlimit").args(["--pid", &id, limit]).status().unwrap();
        assert!(status.success());
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn store_url(&self) -> String {
        format!("sqlite:{}", self.path("sitewatch.db").display())
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.stderr).unwrap()
    }

    /// Returns the whole response, including its status line.
    pub(crate) fn request(&self, method: &str, path: &str) -> String {
        let mut response = String::new();
        self.send(method, path).read_to_string(&mut response).unwrap();
        response
    }

    pub(crate) fn get(&self, path: &str) -> String {
        self.request("GET", path)
    }

    /// Returns the lines of the event stream, which end after a timeout.
    pub(crate) fn events(&self) -> impl Iterator<Item = String> + use<> {
        let deadline = Instant::now() + TIMEOUT;
        let lines = self.send("GET", "/events").lines().map_while(Result::ok);
        lines.take_while(move |_| Instant::now() < deadline)
    }

    /// Waits until the response contains `expected`, and returns it.
    #[track_caller]
    pub(crate) fn wait_for(&self, path: &str, expected: &str) -> String {
        let mut response = String::new();
        let is_found = eventually(|| {
            response = self.get(path);
            response.contains(expected)
        });
        assert!(is_found, "{path} never had `{expected}`:\n{response:.6000}\n{}", self.log());
        response
    }

    /// Waits until the page shows a site as `up` or `down`.
    #[track_caller]
    pub(crate) fn wait_for_state(&self, index: usize, state: &str) {
        self.wait_for("/", &format!("id=\"s{index}\" class=\"{state}\""));
    }

    /// Returns the CPU time that the program has used, in user mode and in the kernel.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        // These are the positions of `utime` and `stime`, which proc(5) describes.
        const USER_TICKS: usize = 13;
        const KERNEL_TICKS: usize = 14;
        const TICKS_PER_SECOND: f64 = 100.0;

        let stat = self.read_proc_file("stat");
        let fields: Vec<&str> = stat.split(' ').collect();
        let ticks = |index: usize| fields[index].parse::<f64>().unwrap();
        (ticks(USER_TICKS) + ticks(KERNEL_TICKS)) / TICKS_PER_SECOND
    }

    /// Returns the most physical memory that the program has used so far.
    pub(crate) fn peak_memory_mib(&self) -> u64 {
        let status = self.read_proc_file("status");
        let (_, rest) = status.split_once("VmHWM:").unwrap();
        let kibibytes: u64 = rest.split_whitespace().next().unwrap().parse().unwrap();
        kibibytes / 1024
    }

    fn read_proc_file(&self, name: &str) -> String {
        fs::read_to_string(format!("/proc/{}/{name}", self.process().id())).unwrap()
    }

    fn send(&self, method: &str, path: &str) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
        BufReader::new(stream)
    }
}

/// A blocking connection to the program's store, on SQLite or PostgreSQL.
pub(crate) struct Database(AnyConnection);

impl Database {
    pub(crate) fn open(url: &str) -> Self {
        sqlx::any::install_default_drivers();
        let mut database = Self(RUNTIME.block_on(AnyConnection::connect(url)).unwrap());
        if url.starts_with("sqlite:") {
            database.run("PRAGMA busy_timeout = 120000");
        }
        database
    }

    /// Runs SQL, and returns the first column of the result if that is text.
    pub(crate) fn run(&mut self, sql: &str) -> Vec<String> {
        let rows = RUNTIME.block_on(sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(&mut self.0));
        rows.unwrap().iter().filter_map(|row| row.try_get(0).ok()).collect()
    }

    /// Returns the stored records of one kind, for the sites that match a `LIKE` pattern.
    pub(crate) fn records(&mut self, site: &str, kind: &str) -> Vec<serde_json::Value> {
        let rows =
            self.run(&format!("SELECT record FROM sitewatch_history WHERE site LIKE '{site}'"));
        let records = rows.iter().map(|row| row.parse::<serde_json::Value>().unwrap());
        records.filter_map(|record| record.get(kind).cloned()).collect()
    }
}

/// Polls until the condition holds. Returns false after a timeout.
pub(crate) fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if condition() {
            return true;
        }
        pause(100);
    }
    false
}

#[expect(clippy::disallowed_methods, reason = "another process can only be polled or paced")]
pub(crate) fn pause(milliseconds: u64) {
    thread::sleep(Duration::from_millis(milliseconds));
}
