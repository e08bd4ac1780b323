//! Starts, kills and restarts a server process that has its own temporary folder and port.
//!
//! The PostgreSQL, pgbouncer and Redis helpers are built on this module.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use tempfile::TempDir;
use tokio::task::spawn_blocking;

use crate::process::send_signal;
use crate::wait_until;

/// A server process, which is stopped on drop.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) port: u16,
    command: Command,
    /// The signal that stops the server without letting it save anything.
    crash_signal: &'static str,
    child: Option<Child>,
    folder: TempDir,
}

impl Server {
    /// Starts `command`, which must listen on `port`. It does not wait for that.
    pub(crate) fn spawn(
        mut command: Command,
        folder: TempDir,
        port: u16,
        crash_signal: &'static str,
    ) -> Self {
        let log = File::create(folder.path().join("log")).unwrap();
        command.stdout(log.try_clone().unwrap()).stderr(log);

        let mut server = Self { port, command, crash_signal, child: None, folder };
        server.spawn_if_stopped();
        server
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn spawn_if_stopped(&mut self) {
        if self.child.is_none() {
            self.child = Some(self.command.spawn().unwrap());
        }
    }

    pub(crate) fn kill(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        // Send the signal only if the process is still running. Once it has exited and been waited
        // for, its ID may belong to another process.
        if matches!(child.try_wait(), Ok(None)) {
            send_signal(&child, self.crash_signal);
            let _ = child.wait();
        }
    }

    pub(crate) async fn crash_and_restart(&mut self) {
        self.kill();
        self.spawn_if_stopped();
        self.wait_until_listening().await;
    }

    /// Waits until the port accepts connections. Panics with the log if the server exits instead.
    pub(crate) async fn wait_until_listening(&mut self) {
        wait_until("the server listens", async || self.is_listening()).await;
    }

    fn is_listening(&mut self) -> bool {
        let child = self.child.as_mut().expect("the server was started");
        if let Some(status) = child.try_wait().unwrap() {
            let log = fs::read_to_string(self.folder().join("log")).unwrap();
            panic!("{:?} ended with {status}:\n{log}", self.command);
        }
        TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).is_ok()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Prepares to run a program that gets `SIGQUIT` if the test dies without stopping it.
///
/// PostgreSQL and pgbouncer refuse to run as root, so root runs it as the user `postgres`.
pub(crate) fn unprivileged(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    if is_root() {
        command.args(["--reuid", "postgres", "--regid", "postgres", "--clear-groups"]);
    }
    command.args(["--pdeathsig", "QUIT"]).arg(program);
    // That user may not read root's folders, where `psql` would look for certificates.
    command.current_dir("/").env("HOME", "/");
    command
}

/// Creates a temporary folder in which an [`unprivileged`] program can write.
pub(crate) async fn unprivileged_folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    if is_root() {
        let mut chown = Command::new("chown");
        chown.arg("postgres").arg(folder.path());
        run(chown).await.unwrap();
    }
    folder
}

/// Runs a command to its end. Returns what it printed, or its error output if it failed.
pub(crate) async fn run(mut command: Command) -> Result<String, String> {
    let output = spawn_blocking(move || command.output()).await.unwrap().unwrap();
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// Writes `server.key` and `server.crt` for this machine into an [`unprivileged_folder`].
///
/// Returns the path of the certificate of the authority that signed them.
pub(crate) async fn create_certificate(folder: &Path) -> PathBuf {
    let authority = "-subj /CN=test-authority -keyout ca.key -out ca.crt";
    let server = "-subj /CN=localhost -keyout server.key -out server.crt -CA ca.crt -CAkey ca.key \
        -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -addext basicConstraints=CA:FALSE";

    for arguments in [authority, server] {
        let mut openssl = unprivileged("openssl");
        openssl.args("req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256".split(' '));
        openssl.args(arguments.split(' ')).current_dir(folder);
        run(openssl).await.unwrap();
    }
    folder.join("ca.crt")
}

/// Returns a random TCP port that is free at the moment.
///
/// It is below the ephemeral range, so that no outgoing connection takes it while a server
/// restarts.
pub fn free_port() -> u16 {
    let mut candidates = (0..100).map(|_| fastrand::u16(10_000..20_000));
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    candidates.find(is_free).expect("no port is free")
}

/// Returns whether this process runs as root on Linux.
pub(crate) fn is_root() -> bool {
    fs::read_to_string("/proc/self/status").is_ok_and(|status| status.contains("\nUid:\t0\t"))
}
