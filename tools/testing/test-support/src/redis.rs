//! Redis servers, alone or with a replica.

use std::mem;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::proxy::Proxy;
use crate::server::{Server, create_certificate, free_port, run, unprivileged_folder};
use crate::wait_until;

/// A Redis server that keeps nothing on disk. It is stopped on drop.
#[derive(Debug)]
pub struct Redis {
    server: Server,
    root_certificate: Option<PathBuf>,
}

impl Redis {
    /// Starts a server, or reports `test` as skipped if Redis is not installed.
    ///
    /// It does not wait until the server accepts connections, but [`command`](Self::command) does.
    pub fn start(test: &str) -> Option<Self> {
        for program in ["redis-server", "redis-cli", "setpriv"] {
            let version = Command::new(program).arg("--version").output();
            if version.is_err() {
                crate::report_skip(&format!("{test}: {program} is not installed"));
                return None;
            }
        }
        Some(Self::spawn(tempfile::tempdir().unwrap(), None))
    }

    /// Starts a server that refuses connections without TLS.
    pub async fn start_with_tls() -> Self {
        let folder = unprivileged_folder().await;
        let root_certificate = create_certificate(folder.path()).await;
        let mut redis = Self::spawn(folder, Some(root_certificate));
        redis.server.wait_until_listening().await;
        redis
    }

    /// Returns the URL to connect to.
    pub fn url(&self) -> String {
        let scheme = if self.root_certificate.is_some() { "rediss" } else { "redis" };
        format!("{scheme}://127.0.0.1:{}", self.server.port)
    }

    /// Returns the port that the server listens on.
    pub fn port(&self) -> u16 {
        self.server.port
    }

    /// Returns the path of the root certificate that clients have to trust, if TLS is required.
    pub fn root_certificate(&self) -> Option<PathBuf> {
        self.root_certificate.clone()
    }

    /// Runs a command without TLS as soon as the server is up, and returns the reply.
    pub async fn command(&mut self, arguments: &[&str]) -> String {
        self.server.wait_until_listening().await;
        let mut reply = None;
        wait_until("Redis has loaded its data", async || {
            let mut client = Command::new("redis-cli");
            client.args(["-e", "-p", &self.server.port.to_string()]).args(arguments);
            match run(client).await {
                Err(error) if error.starts_with("LOADING") => {}
                result => reply = Some(result.unwrap()),
            }
            reply.is_some()
        })
        .await;
        reply.expect("the wait ends with a reply")
    }

    /// Kills the server with `SIGKILL`, and starts a new, empty one.
    pub fn crash_and_restart(&mut self) {
        self.server.kill();
        // A former replica has saved the snapshot that its primary sent. Delete it, or the new
        // server would load it. Other servers have no such file, so an error is ignored.
        let _ = std::fs::remove_file(self.server.folder().join("dump.rdb"));
        self.server.spawn_if_stopped();
    }

    fn spawn(folder: TempDir, root_certificate: Option<PathBuf>) -> Self {
        let port = free_port();
        // `setpriv` makes the kernel kill the server if the test dies without stopping it.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "redis-server", "--bind", "127.0.0.1", "--save", ""]);
        command.args(["--repl-diskless-sync-delay", "0"]).current_dir(folder.path());
        if root_certificate.is_some() {
            command.args(["--port", "0", "--tls-port", &port.to_string()]);
            command.args(["--tls-cert-file", "server.crt", "--tls-key-file", "server.key"]);
            command.args(["--tls-auth-clients", "no"]);
        } else {
            command.args(["--port", &port.to_string()]);
        }
        Self { server: Server::spawn(command, folder, port, "KILL"), root_certificate }
    }

    /// Makes this server a replica of `primary`, and waits until it has a copy of the data.
    async fn follow(&mut self, primary: &mut Self) {
        primary.server.wait_until_listening().await;
        self.command(&["REPLICAOF", "127.0.0.1", &primary.server.port.to_string()]).await;
        wait_until("the replica is connected", async || {
            self.command(&["INFO", "replication"]).await.contains("master_link_status:up")
        })
        .await;
    }
}

/// A primary and a replica, behind an address that follows the primary.
#[derive(Debug)]
pub struct ReplicatedRedis {
    /// The server that accepts writes.
    pub primary: Redis,
    /// The server that takes over.
    pub replica: Redis,
    address: Proxy,
}

impl ReplicatedRedis {
    /// Starts both servers, and waits until the replica receives changes. Reports `test` as skipped
    /// if Redis is not installed.
    pub async fn start(test: &str) -> Option<Self> {
        let mut primary = Redis::start(test)?;
        let mut replica = Redis::start(test)?;
        replica.follow(&mut primary).await;
        let address = Proxy::start(primary.server.port).await;
        Some(Self { primary, replica, address })
    }

    /// Returns the URL that stays the same across failovers.
    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.address.port())
    }

    /// Swaps the roles. The old primary keeps its connections, and rejects their writes.
    pub async fn switch_over(&mut self) {
        self.promote_replica().await;
        self.replica.follow(&mut self.primary).await;
    }

    /// Kills the primary, promotes the replica, and starts a new replica.
    pub async fn fail_over(&mut self) {
        self.primary.server.kill();
        self.promote_replica().await;
        self.replica.crash_and_restart();
        self.replica.follow(&mut self.primary).await;
    }

    /// Injects one of the faults that can hit Redis, at random.
    ///
    /// Returns whether the replica was promoted.
    pub async fn inject_fault(&mut self) -> bool {
        match fastrand::u32(..4) {
            0 => {
                self.switch_over().await;
                true
            }
            1 => {
                self.fail_over().await;
                true
            }
            2 => {
                self.hang_connections();
                false
            }
            _ => {
                self.primary.crash_and_restart();
                false
            }
        }
    }

    /// Stops forwarding on all open connections, without closing them. New connections work.
    pub fn hang_connections(&self) {
        self.address.hang_connections();
    }

    async fn promote_replica(&mut self) {
        self.replica.command(&["REPLICAOF", "NO", "ONE"]).await;
        self.address.redirect(self.replica.server.port);
        mem::swap(&mut self.primary, &mut self.replica);
    }
}
