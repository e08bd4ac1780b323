//! The databases that the chaos tests run on, and what can go wrong with each.

use std::fmt;

use tempfile::TempDir;

use crate::{PgBouncer, Postgres, Proxy, ReplicatedPostgres, Replication, postgres_url};

/// The number of server connections that pgbouncer shares among its clients.
const POOL_SIZE: usize = 8;

/// A database, and whatever is between it and its clients.
#[derive(Debug)]
pub enum Deployment {
    /// A file in a temporary folder.
    Sqlite(TempDir),
    /// One server.
    Single { postgres: Box<Postgres>, proxy: Proxy },
    /// A primary and a synchronous standby behind pgbouncer.
    Replicated { servers: Box<ReplicatedPostgres>, pooler: Box<PgBouncer>, failovers: u32 },
}

impl Deployment {
    /// Returns a new SQLite database.
    pub fn sqlite() -> Self {
        Self::Sqlite(tempfile::tempdir().unwrap())
    }

    /// Starts one server, or reports `test` as skipped if PostgreSQL is not installed.
    pub async fn single(test: &str) -> Option<Self> {
        let postgres = Box::new(Postgres::start(test).await?);
        let proxy = Proxy::start(postgres.port()).await;
        Some(Self::Single { postgres, proxy })
    }

    /// Starts a primary, a standby and a pooler.
    pub async fn replicated() -> Self {
        let servers = Box::new(ReplicatedPostgres::start(Replication::Synchronous).await);
        let pooler = Box::new(PgBouncer::start(servers.port(), POOL_SIZE).await);
        Self::Replicated { servers, pooler, failovers: 0 }
    }

    /// Returns the URL that clients connect to.
    pub fn url(&self) -> String {
        match self {
            Self::Sqlite(folder) => format!("sqlite:{}", folder.path().join("database").display()),
            Self::Single { proxy, .. } => postgres_url(proxy.port()),
            Self::Replicated { pooler, .. } => pooler.url(),
        }
    }

    /// Crashes a server, hangs its connections or fails over. SQLite has no server to disturb.
    pub async fn inject_fault(&mut self) {
        match self {
            Self::Sqlite(_) => {}
            Self::Single { postgres, proxy } => match fastrand::u8(..3) {
                0 => postgres.crash_and_restart().await,
                _ => proxy.hang_connections(),
            },
            Self::Replicated { servers, pooler, failovers } => match fastrand::u8(..5) {
                0 => {
                    servers.primary.crash_and_restart().await;
                    // A restart makes commits visible that were still waiting for the standby. Let
                    // it catch up, so that a following failover does not lose them.
                    servers.wait_for_standby().await;
                }
                1 => servers.standby.crash_and_restart().await,
                2 => pooler.crash_and_restart().await,
                _ => {
                    servers.fail_over().await;
                    *failovers += 1;
                }
            },
        }
    }
}

impl fmt::Display for Deployment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sqlite(_) => write!(formatter, "SQLite"),
            Self::Single { .. } => write!(formatter, "PostgreSQL"),
            Self::Replicated { failovers, .. } => {
                write!(formatter, "PostgreSQL behind pgbouncer with {failovers} failovers")
            }
        }
    }
}
