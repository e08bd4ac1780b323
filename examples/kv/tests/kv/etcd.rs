//! Runs a real etcd, for the tests that compare kv with it.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A member of an etcd cluster. Dropping it kills the process.
pub(crate) struct Etcd {
    process: Child,
}

impl Etcd {
    /// Starts the member at `index` of `peers`, which keeps its data in `folder`.
    pub(crate) fn start(
        folder: &Path,
        client: SocketAddr,
        peers: &[SocketAddr],
        index: usize,
        flags: &[&str],
    ) -> Self {
        let members: Vec<String> =
            peers.iter().enumerate().map(|(name, peer)| format!("{name}=http://{peer}")).collect();
        let peer = peers[index];
        let process = Command::new("etcd")
            .arg(format!("--name={index}"))
            .arg(format!("--data-dir=etcd-{index}"))
            .arg(format!("--initial-cluster={}", members.join(",")))
            .arg(format!("--listen-peer-urls=http://{peer}"))
            .arg(format!("--initial-advertise-peer-urls=http://{peer}"))
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--advertise-client-urls=http://{client}"))
            .args(flags)
            .current_dir(folder)
            .stderr(Stdio::null())
            .spawn();
        Self { process: process.unwrap() }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
