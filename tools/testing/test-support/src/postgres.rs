//! PostgreSQL servers, alone or with a standby.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::proxy::Proxy;
use crate::server::{
    Server, create_certificate, free_port, run, unprivileged, unprivileged_folder,
};
use crate::wait_until;

const SETTINGS: [&str; 6] = [
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "max_prepared_transactions=64",
    "shared_buffers=16MB",
    // These two let a standby catch up soon after a restart.
    "wal_keep_size=256MB",
    "wal_retrieve_retry_interval=200ms",
];

/// `SIGQUIT` is PostgreSQL's immediate shutdown: all of its processes exit without a checkpoint.
/// `SIGKILL` would stop only the parent process.
const CRASH_SIGNAL: &str = "QUIT";

/// A PostgreSQL server that trusts every user. It is stopped on drop.
#[derive(Debug)]
pub struct Postgres {
    server: Server,
}

impl Postgres {
    /// Starts a server, or reports `test` as skipped if PostgreSQL is not installed.
    pub async fn start(test: &str) -> Option<Self> {
        if programs_folder().is_none() {
            crate::report_skip(&format!("{test}: PostgreSQL is not installed"));
            return None;
        }
        Some(Self::start_with(&[], &[]).await)
    }

    /// Starts a server with settings such as `fsync=off`, and additional environment variables.
    ///
    /// # Panics
    ///
    /// If PostgreSQL is not installed or fails to start, for example because of an invalid setting.
    pub async fn start_with(settings: &[&str], variables: &[(&str, &str)]) -> Self {
        let folder = unprivileged_folder().await;
        let mut initdb = program("initdb");
        initdb.args(["--username=root", "--auth=trust", "--encoding=UTF8", "--no-locale"]);
        initdb.args(["--wal-segsize=1", "--no-sync", "-D"]).arg(folder.path().join("data"));
        run(initdb).await.unwrap();

        Self::start_in(folder, settings, variables).await
    }

    /// Returns the URL to connect to.
    pub fn url(&self) -> String {
        postgres_url(self.port())
    }

    /// Returns the port that the server listens on.
    pub fn port(&self) -> u16 {
        self.server.port
    }

    /// Returns what the server has logged since it was first started.
    pub fn log(&self) -> String {
        fs::read_to_string(self.server.folder().join("log")).unwrap()
    }

    /// Runs SQL on a new connection, and returns the rows as lines.
    ///
    /// # Panics
    ///
    /// If the server cannot be reached, or the SQL fails.
    pub async fn sql(&self, sql: &str) -> String {
        self.try_sql(sql).await.unwrap()
    }

    /// Stops all of the server's processes at once, without a checkpoint, as a crash would.
    pub fn kill(&mut self) {
        self.server.kill();
    }

    /// Starts the server if it was killed, and in any case waits until it answers queries.
    pub async fn ensure_running(&mut self) {
        self.server.spawn_if_stopped();
        self.server.wait_until_listening().await;
        // The port is already open while the server recovers, but connections are still rejected.
        wait_until("PostgreSQL answers queries", async || self.try_sql("SELECT 1").await.is_ok())
            .await;
    }

    /// Kills the server, and waits until it has recovered.
    pub async fn crash_and_restart(&mut self) {
        self.kill();
        self.ensure_running().await;
    }

    /// Restarts the server so that it refuses connections without TLS.
    ///
    /// Returns the path of the root certificate that clients have to trust.
    pub async fn require_tls(&mut self) -> PathBuf {
        let data = self.server.folder().join("data");
        let authority = create_certificate(&data).await;
        self.sql("ALTER SYSTEM SET ssl = on").await;
        fs::write(data.join("pg_hba.conf"), "hostssl all all 127.0.0.1/32 trust\n").unwrap();

        self.crash_and_restart().await;
        authority
    }

    async fn start_in(folder: TempDir, settings: &[&str], variables: &[(&str, &str)]) -> Self {
        let port = free_port();
        let mut command = program("postgres");
        command.arg("-D").arg(folder.path().join("data")).arg("-p").arg(port.to_string());
        for setting in SETTINGS.iter().chain(settings) {
            command.args(["-c", setting]);
        }
        command.envs(variables.iter().copied());

        let mut postgres = Self { server: Server::spawn(command, folder, port, CRASH_SIGNAL) };
        postgres.ensure_running().await;
        postgres
    }

    /// Copies this server, and waits until the copy receives its changes.
    async fn start_standby(&self, replication: Replication) -> Self {
        let folder = unprivileged_folder().await;
        let mut backup = program("pg_basebackup");
        backup.args(["--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest"]);
        backup.args(["--dbname", &self.url(), "-D"]).arg(folder.path().join("data"));
        run(backup).await.unwrap();

        let standby = Self::start_in(folder, replication.settings(), &[]).await;
        self.wait_for("EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')").await;
        standby
    }

    /// Polls the server until the SQL expression `condition` is true.
    async fn wait_for(&self, condition: &str) {
        let query = format!("SELECT {condition}");
        wait_until(&query, async || self.try_sql(&query).await.is_ok_and(|row| row == "t")).await;
    }

    async fn try_sql(&self, sql: &str) -> Result<String, String> {
        let mut psql = program("psql");
        psql.args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only"]);
        psql.args(["--dbname", &self.url(), "--command", sql]);
        run(psql).await
    }
}

/// Whether a commit waits for the standby.
#[derive(Clone, Copy, Debug)]
pub enum Replication {
    /// A commit waits until the standby has it, so it blocks while there is no standby.
    Synchronous,
    /// A commit does not wait, so a failover can lose it.
    Asynchronous,
}

impl Replication {
    fn settings(self) -> &'static [&'static str] {
        match self {
            Self::Synchronous => &["synchronous_standby_names=*"],
            Self::Asynchronous => &[],
        }
    }
}

/// A primary and a hot standby, behind an address that follows the primary.
#[derive(Debug)]
pub struct ReplicatedPostgres {
    /// The server that accepts writes.
    pub primary: Postgres,
    /// The server that takes over. Kill it before a failover to make it miss the latest writes.
    pub standby: Postgres,
    address: Proxy,
    replication: Replication,
}

impl ReplicatedPostgres {
    /// Starts both servers, and waits until the standby receives changes.
    ///
    /// # Panics
    ///
    /// If PostgreSQL is not installed, a server fails to start, or the standby does not connect.
    pub async fn start(replication: Replication) -> Self {
        let primary = Postgres::start_with(replication.settings(), &[]).await;
        let standby = primary.start_standby(replication).await;
        let address = Proxy::start(primary.port()).await;
        Self { primary, standby, address, replication }
    }

    /// Returns the URL that stays the same across failovers.
    pub fn url(&self) -> String {
        postgres_url(self.port())
    }

    /// Returns the port of [`url`](Self::url).
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Kills the primary, promotes the standby, and starts a new standby.
    pub async fn fail_over(&mut self) {
        self.kill_primary();
        self.promote_standby().await;
    }

    /// Begins a failover. New connections reach the standby, which is still read-only.
    pub fn kill_primary(&mut self) {
        self.primary.kill();
        self.address.redirect(self.standby.port());
    }

    /// Completes the failover that [`kill_primary`](Self::kill_primary) began.
    pub async fn promote_standby(&mut self) {
        self.standby.ensure_running().await;
        self.standby.sql("SELECT pg_promote(wait => false)").await;
        self.standby.wait_for("NOT pg_is_in_recovery()").await;

        let new_standby = self.standby.start_standby(self.replication).await;
        self.primary = std::mem::replace(&mut self.standby, new_standby);
    }

    /// Waits until the standby has applied everything that the primary has committed.
    pub async fn wait_for_standby(&self) {
        let position = self.primary.sql("SELECT pg_current_wal_flush_lsn()").await;
        self.standby.wait_for(&format!("pg_last_wal_replay_lsn() >= '{position}'")).await;
    }

    /// Stops forwarding on all open connections, without closing them. New connections work.
    pub fn hang_connections(&self) {
        self.address.hang_connections();
    }
}

/// Returns the URL of the PostgreSQL server at `port`, which may be that of a [`Proxy`].
pub fn postgres_url(port: u16) -> String {
    format!("postgres://root@127.0.0.1:{port}/postgres")
}

fn program(name: &str) -> Command {
    unprivileged(programs_folder().expect("PostgreSQL is not installed").join(name))
}

/// Finds the programs of the newest PostgreSQL version, which Debian does not put on the `PATH`.
fn programs_folder() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    // A version of which only the client is installed has a folder too.
    let servers = versions.filter(|entry| entry.path().join("bin/initdb").exists());
    let newest = servers.max_by_key(|entry| entry.file_name().to_str()?.parse::<u32>().ok())?;
    Some(newest.path().join("bin"))
}
