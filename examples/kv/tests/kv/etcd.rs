//! Runs a real etcd, for the test that compares kv with it.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// An etcd cluster of one member. Dropping it kills the process.
pub(crate) struct Etcd {
    process: Child,
}

impl Etcd {
    /// Starts the member, which keeps its data in `folder`.
    pub(crate) fn start(folder: &Path, client: SocketAddr, peer: SocketAddr) -> Self {
        let process = Command::new("etcd")
            .args(["--name=only", "--data-dir=etcd", "--unsafe-no-fsync"])
            .arg(format!("--initial-cluster=only=http://{peer}"))
            .arg(format!("--listen-peer-urls=http://{peer}"))
            .arg(format!("--initial-advertise-peer-urls=http://{peer}"))
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--advertise-client-urls=http://{client}"))
            .current_dir(folder)
            .stderr(Stdio::null())
            .spawn();
        Self { process: process.unwrap() }
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
