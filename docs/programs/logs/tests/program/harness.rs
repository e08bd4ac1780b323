//! Starts the program in a temporary folder, and asks it questions over HTTP.

use std::fs::{self, File};
use std::io::{self, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use flate2::{Compression, write::GzEncoder};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::Process;

const TIMEOUT: Duration = Duration::from_mins(2);
pub(crate) const TOKEN: &str = "hunter2-hunter2-hunter2";
pub(crate) const AUTHORIZED: &str = "Authorization: Bearer hunter2-hunter2-hunter2";
/// A shell prefix under which no file can grow beyond 50 kB, as if the disk were full.
pub(crate) const FULL_DISK: &str = "ulimit -S -f 100;";

/// The program reads the folder `in` and the file `alone.log`. Its zone is UTC+2.
pub(crate) struct Program {
    process: Option<Process>,
    folder: TempDir,
    /// It stays the same across restarts.
    pub(crate) address: String,
    pub(crate) syslog: String,
}

impl Program {
    /// Prepares the folder without starting the program. `settings` go into the configuration.
    pub(crate) fn prepare(settings: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("in")).unwrap();
        fs::write(folder.path().join("in/first.log"), "it begins\n").unwrap();
        // On a loopback address of its own, no other test can take the port during a restart.
        let [a, b, c] = [(); 3].map(|()| fastrand::u8(1..255));
        let address = format!("127.{a}.{b}.{c}:8071");
        let config = format!(
            "token = '{TOKEN}'\nlisten = '{address}'\nsyslog = '127.0.0.1:0'\n\
             files = ['in', 'alone.log']\n{settings}"
        );
        fs::write(folder.path().join("logs.toml"), config).unwrap();
        Self { process: None, folder, address, syslog: String::new() }
    }

    pub(crate) fn start() -> Self {
        let mut program = Self::prepare("");
        program.restart();
        program
    }

    /// Returns after the first scan, from which on new files are read in full.
    pub(crate) fn restart(&mut self) {
        self.restart_after("");
        self.wait_for("begins", "it begins");
    }

    /// Kills the program, and starts it after some shell commands.
    pub(crate) fn restart_after(&mut self, shell: &str) {
        self.kill();
        let mut process = Process::spawn(&mut self.command(shell));
        self.syslog = format!("127.0.0.1:{}", process.word_after("syslog 127.0.0.1:"));
        self.process = Some(process);
    }

    pub(crate) fn command(&self, shell: &str) -> Command {
        let script = format!("trap '' XFSZ; {shell} exec {} logs.toml", env!("CARGO_BIN_EXE_logs"));
        let mut command = Command::new("sh");
        command.args(["-c", &script]).current_dir(self.folder.path()).env("TZ", "EET-2");
        command.stderr(Stdio::null());
        command
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Stops the program as systemd does.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.process().signal("TERM");
        self.process.take().unwrap().exit_status()
    }

    pub(crate) fn process(&self) -> &Process {
        self.process.as_ref().expect("the program is running")
    }

    /// Runs a shell command in which `$PID` is the program's process id.
    pub(crate) fn shell(&self, script: &str) {
        let mut command = Command::new("sh");
        command.args(["-c", script]).env("PID", self.process().id().to_string());
        assert!(command.status().unwrap().success(), "{script}");
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        append(&self.path(name)).write_all(text.as_ref()).unwrap();
    }

    pub(crate) fn request(&self, path: &str, token: &str) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        write!(
            stream,
            "GET {path} HTTP/1.0\r\nHost: logs\r\nAuthorization: Bearer {token}\r\n\r\n"
        )
        .unwrap();
        BufReader::new(stream)
    }

    pub(crate) fn get(&self, path: &str) -> String {
        let mut response = String::new();
        self.request(path, TOKEN).read_to_string(&mut response).unwrap();
        response.split_once("\r\n\r\n").unwrap().1.to_owned()
    }

    pub(crate) fn search(&self, query: &str) -> String {
        self.get(&text_path(query))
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

    /// The number after `key` in every stored line, sorted. This follows the pages of the result.
    pub(crate) fn numbers(&self, key: &str) -> Vec<usize> {
        let mut numbers = Vec::new();
        let mut path = text_path(key);
        loop {
            let page = self.get(&path);
            let after_key =
                page.lines().filter_map(|line| Some(line.rsplit_once(&format!("{key} "))?.1));
            numbers
                .extend(after_key.filter_map(|rest| rest.split(' ').next()?.parse::<usize>().ok()));
            let Some((_, cursor)) = page.split_once("&before=") else { break };
            path = format!("{}&before={}", text_path(key), cursor.trim());
        }
        numbers.sort_unstable();
        numbers
    }

    /// Waits for the lines made by [`numbered`] or [`documents`].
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

    /// Waits for the lines made by [`numbered`], and checks that none is stored twice.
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
}

pub(crate) struct Response {
    pub(crate) status: u16,
    /// Null unless the body is JSON.
    pub(crate) body: Value,
}

/// Fails if the program is not running, or closes the connection without an answer.
pub(crate) fn post(address: &str, path: &str, headers: &str, body: &str) -> io::Result<Response> {
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.0\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{body}");
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(request.as_bytes())?;

    let response = io::read_to_string(stream)?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Ok(Response { status, body: serde_json::from_str(body).unwrap_or_default() })
}

pub(crate) fn text_path(query: &str) -> String {
    format!("/text?q={}", utf8_percent_encode(query, NON_ALPHANUMERIC))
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

pub(crate) fn numbered(key: &str, numbers: Range<usize>) -> String {
    let lines: Vec<String> = numbers.map(|number| format!("{key} {number} is done\n")).collect();
    lines.concat()
}

/// The same lines as the body of a `_bulk` request.
pub(crate) fn documents(key: &str, numbers: Range<usize>) -> String {
    let mut body = String::new();
    for line in numbered(key, numbers).lines() {
        body += &format!("{}\n{}\n", json!({ "index": {} }), json!({ "message": line }));
    }
    body
}

/// Long random lines, which compress badly.
pub(crate) fn filler(key: &str, megabytes: usize) -> String {
    let mut text = String::new();
    for number in 0..megabytes * 256 {
        text += &format!("{key} {number} ");
        text.extend((0..4096).map(|_| fastrand::alphanumeric()));
        text.push('\n');
    }
    text
}

pub(crate) fn append(path: &Path) -> File {
    File::options().create(true).append(true).open(path).unwrap()
}

pub(crate) fn truncate(path: &Path) {
    File::options().write(true).open(path).unwrap().set_len(0).unwrap();
}

/// Replaces a file by `FILE.gz`, as gzip does.
pub(crate) fn gzip(path: &Path) {
    let archive = File::create(path.with_added_extension("gz")).unwrap();
    let mut encoder = GzEncoder::new(archive, Compression::fast());
    io::copy(&mut File::open(path).unwrap(), &mut encoder).unwrap();
    encoder.finish().unwrap();
    fs::remove_file(path).unwrap();
}
