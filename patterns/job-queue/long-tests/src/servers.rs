//! Private database servers, which a test can crash without disturbing other tests.

use std::net::TcpListener;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io};

use sqlx::any::install_default_drivers;
use sqlx::{AnyConnection, Connection as _};
use tempfile::TempDir;

use crate::sleep;

/// A PostgreSQL server in a temporary folder. It is stopped on drop.
#[derive(Debug)]
pub struct Postgres {
    folder: TempDir,
    pub(crate) port: u16,
    server: Child,
}

impl Postgres {
    /// Starts a server, or reports `test` as skipped if PostgreSQL is not installed.
    pub async fn start(test: &str) -> Option<Self> {
        let Some(mut initdb) = postgres_command("initdb") else {
            eprintln!("SKIP {test}: PostgreSQL is not installed");
            return None;
        };

        let folder = tempfile::tempdir().unwrap();
        if is_root() {
            run(Command::new("chown").arg("postgres").arg(folder.path()));
        }
        initdb.args(["--username=root", "--auth=trust", "--encoding=UTF8", "--no-locale"]);
        initdb.args(["--no-sync", "-D"]).arg(folder.path().join("data"));
        run(&mut initdb);

        let port = free_port();
        let server = spawn_postgres(folder.path(), port);
        let mut postgres = Self { folder, port, server };
        postgres.wait_until_ready().await;
        Some(postgres)
    }

    /// Returns the URL to connect to.
    pub fn url(&self) -> String {
        postgres_url(self.port)
    }

    /// Kills the server with `SIGKILL`, and waits until a new one accepts connections.
    pub async fn crash_and_restart(&mut self) {
        self.server.kill().unwrap();
        self.server.wait().unwrap();

        self.server = spawn_postgres(self.folder.path(), self.port);
        self.wait_until_ready().await;
    }

    async fn wait_until_ready(&mut self) {
        install_default_drivers();
        let start = Instant::now();

        while let Err(error) = AnyConnection::connect(&self.url()).await {
            assert!(start.elapsed() < Duration::from_mins(2), "PostgreSQL is down: {error}");

            // A new server exits while the child processes of the killed one are still running.
            let exit_status = self.server.try_wait().unwrap();
            if exit_status.is_some() {
                self.server = spawn_postgres(self.folder.path(), self.port);
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Unlike `SIGKILL`, this also stops the server's child processes.
        let _ = Command::new("kill").args(["-QUIT", &self.server.id().to_string()]).status();
        let _ = self.server.wait();
    }
}

/// A Redis server that keeps nothing on disk. It is stopped on drop.
#[derive(Debug)]
pub struct Redis {
    folder: TempDir,
    port: u16,
    server: Child,
}

impl Redis {
    /// Starts a server, or reports `test` as skipped if Redis is not installed.
    pub fn start(test: &str) -> Option<Self> {
        let folder = tempfile::tempdir().unwrap();
        let port = free_port();
        let Ok(server) = spawn_redis(folder.path(), port) else {
            eprintln!("SKIP {test}: Redis is not installed");
            return None;
        };
        Some(Self { folder, port, server })
    }

    /// Returns the URL to connect to.
    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    /// Kills the server with `SIGKILL`, and starts a new, empty one.
    pub fn crash_and_restart(&mut self) {
        self.server.kill().unwrap();
        self.server.wait().unwrap();
        self.server = spawn_redis(self.folder.path(), self.port).unwrap();
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

pub(crate) fn postgres_url(port: u16) -> String {
    format!("postgres://root@127.0.0.1:{port}/postgres")
}

fn spawn_postgres(folder: &Path, port: u16) -> Child {
    let mut command = postgres_command("postgres").expect("PostgreSQL is installed");
    command.arg("-D").arg(folder.join("data")).arg("-p").arg(port.to_string());
    command.args(["-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories="]);
    command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

fn spawn_redis(folder: &Path, port: u16) -> io::Result<Child> {
    let mut command = Command::new("redis-server");
    command.args(["--bind", "127.0.0.1", "--save", "", "--port", &port.to_string()]);
    command.arg("--dir").arg(folder).stdout(Stdio::null()).spawn()
}

/// Finds a program of the newest PostgreSQL version, which Debian does not put on the `PATH`.
fn postgres_command(name: &str) -> Option<Command> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?;
    let newest = versions.flatten().map(|entry| entry.path()).max()?;
    let program = newest.join("bin").join(name);
    if !is_root() {
        return Some(Command::new(program));
    }

    // PostgreSQL refuses to run as root.
    let mut command = Command::new("setpriv");
    command.args(["--reuid", "postgres", "--regid", "postgres", "--clear-groups"]).arg(program);
    command.current_dir("/");
    Some(command)
}

fn run(command: &mut Command) {
    let status = command.stdout(Stdio::null()).status().unwrap();
    assert!(status.success(), "{command:?} failed");
}

fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|metadata| metadata.uid() == 0)
}

fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}
