//! A MariaDB server.

use std::path::PathBuf;

use crate::server::{
    Server, create_certificate, free_port, run, unprivileged, unprivileged_folder,
};

/// A MariaDB server with an empty database. It is stopped on drop.
#[derive(Debug)]
pub struct MariaDb {
    server: Server,
    root_certificate: PathBuf,
}

impl MariaDb {
    /// Starts a server, and waits until it answers queries.
    pub async fn start() -> Self {
        let folder = unprivileged_folder().await;
        let root_certificate = create_certificate(folder.path()).await;
        let path = folder.path().display();
        let common = [
            "--no-defaults".to_owned(),
            format!("--datadir={path}/data"),
            // A server that starts deletes all temporary tables in this folder, even another's.
            format!("--tmpdir={path}"),
            "--innodb-log-file-size=8M".to_owned(),
        ];

        let mut install = unprivileged("mariadb-install-db");
        install.args(&common).args(["--skip-test-db", "--auth-root-authentication-method=normal"]);
        run(install).await.unwrap();

        let port = free_port();
        let mut command = unprivileged("/usr/sbin/mariadbd");
        command.args(&common).args(["--bind-address=127.0.0.1", &format!("--port={port}")]);
        command.arg(format!("--socket={path}/socket"));
        command.arg(format!("--ssl-cert={path}/server.crt"));
        command.arg(format!("--ssl-key={path}/server.key"));

        let mut server = Server::spawn(command, folder, port, "KILL");
        server.wait_until_listening().await;
        let mariadb = Self { server, root_certificate };
        mariadb.sql("CREATE DATABASE cookbook").await;
        mariadb
    }

    /// Returns the URL to connect to.
    pub fn url(&self) -> String {
        format!("mysql://root@127.0.0.1:{}/cookbook", self.server.port)
    }

    /// Runs SQL on a new connection that has no default database, and returns the rows as lines.
    pub async fn sql(&self, sql: &str) -> String {
        let mut client = unprivileged("mariadb");
        client.args(["--no-defaults", "--user=root", "--skip-column-names", "--execute", sql]);
        client.arg("--socket").arg(self.server.folder().join("socket"));
        run(client).await.unwrap()
    }

    /// Refuses connections without TLS until the next restart.
    ///
    /// Returns the path of the root certificate that clients have to trust.
    pub async fn require_tls(&self) -> PathBuf {
        self.sql("SET GLOBAL require_secure_transport = ON").await;
        self.root_certificate.clone()
    }

    /// Kills the server with `SIGKILL`, and waits until it has recovered.
    pub async fn crash_and_restart(&mut self) {
        self.server.crash_and_restart().await;
    }
}
