//! A connection pooler in front of PostgreSQL.

use std::fs;

use crate::postgres::postgres_url;
use crate::server::{Server, free_port, unprivileged, unprivileged_folder};

/// A pgbouncer in transaction mode, where each transaction may get another server connection.
///
/// It is stopped on drop.
#[derive(Debug)]
pub struct PgBouncer {
    server: Server,
}

impl PgBouncer {
    /// Starts a pooler that shares `pool_size` connections to the server at `server_port`.
    pub async fn start(server_port: u16, pool_size: usize) -> Self {
        let folder = unprivileged_folder().await;
        let port = free_port();
        let settings = format!(
            "[databases]\n\
             * = host=127.0.0.1 port={server_port} user=root timezone=UTC\n\
             [pgbouncer]\n\
             listen_addr = 127.0.0.1\n\
             listen_port = {port}\n\
             unix_socket_dir =\n\
             auth_type = any\n\
             pool_mode = transaction\n\
             default_pool_size = {pool_size}\n\
             max_client_conn = 500\n\
             server_round_robin = 1\n\
             server_login_retry = 1\n\
             ignore_startup_parameters = extra_float_digits\n\
             tcp_keepidle = 10\n\
             tcp_keepintvl = 2\n\
             tcp_user_timeout = 20000\n"
        );
        let file = folder.path().join("pgbouncer.ini");
        fs::write(&file, settings).unwrap();

        let mut command = unprivileged("/usr/sbin/pgbouncer");
        command.arg(file);
        let mut server = Server::spawn(command, folder, port, "KILL");
        server.wait_until_listening().await;
        Self { server }
    }

    /// Returns the URL that reaches the server through the pooler.
    pub fn url(&self) -> String {
        postgres_url(self.port())
    }

    /// Returns the port that the pooler listens on.
    pub fn port(&self) -> u16 {
        self.server.port
    }

    /// Kills the pooler with `SIGKILL`, and waits until a new one accepts connections.
    pub async fn crash_and_restart(&mut self) {
        self.server.crash_and_restart().await;
    }
}
