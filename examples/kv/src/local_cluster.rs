//! Runs three nodes on this machine, each in its own process, and restarts any that dies.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::pin::pin;
use std::process::Stdio;
use std::{env, fs, io};

use anyhow::{Context as _, ensure};
use futures_util::future::select_all;
use shutdown::signal;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::select;

/// The first is where etcdctl and other clients connect by default.
const CLIENT_PORTS: [u16; 3] = [2379, 22379, 32379];
const PEER_PORTS: [u16; 3] = [2380, 22380, 32380];

struct Cluster {
    folder: PathBuf,
    /// The value of `--peers`. It must be the same at every start, so it is kept in the folder.
    peers: String,
    clients: Vec<SocketAddr>,
}

struct Process {
    child: Child,
    /// The node exits when this is closed, even if this program is killed.
    stdin: ChildStdin,
}

/// Runs the cluster until a signal arrives. Without `data`, it uses a temporary folder.
pub(crate) async fn run(data: Option<PathBuf>) -> anyhow::Result<()> {
    let temporary = tempfile::Builder::new().prefix("kv-").tempdir()?;
    let hint = if data.is_some() { "" } else { " (deleted at exit; --data DIR keeps it)" };
    let cluster = Cluster::new(data.unwrap_or_else(|| temporary.path().to_owned()))?;
    println!("Starting three nodes in {}{hint}:\n", cluster.folder.display());
    let mut nodes = Vec::new();
    for index in 0..3 {
        nodes.push(cluster.start(index).await?);
    }
    println!("\nWrite at one node and read at another:\n");
    println!("  etcdctl --endpoints {} put sky blue", cluster.clients[0]);
    println!("  etcdctl --endpoints {} get sky\n", cluster.clients[1]);
    println!("Nothing is lost if you `kill -9` a node. Ctrl-C stops all three.");

    restart_until_signal(&cluster, &mut nodes).await?;

    for Process { mut child, stdin } in nodes {
        drop(stdin);
        child.wait().await?;
    }
    Ok(())
}

/// Restarts each node that dies, until a signal arrives or a node reports an error.
async fn restart_until_signal(cluster: &Cluster, nodes: &mut [Process]) -> anyhow::Result<()> {
    let mut stop = pin!(signal());
    loop {
        let exits = select_all(nodes.iter_mut().map(|node| Box::pin(node.child.wait())));
        let (status, index) = select! {
            () = &mut stop => return Ok(()),
            (status, index, _) = exits => (status?, index),
        };
        // A node that reported an error would only report it again.
        ensure!(status.code() != Some(1), "node {} has failed", index + 1);
        println!("\nNode {} has died ({status}). Restarting it:\n", index + 1);
        nodes[index] = cluster.start(index).await?;
    }
}

impl Cluster {
    fn new(folder: PathBuf) -> anyhow::Result<Self> {
        let file = folder.join("peers");
        if !file.exists() {
            let addresses = free_addresses(PEER_PORTS)?;
            let peers = (1..).zip(addresses).map(|(id, address)| format!("{id}={address}"));
            let peers = peers.collect::<Vec<_>>().join(",");
            let written = fs::create_dir_all(&folder).and_then(|()| fs::write(&file, peers));
            written.with_context(|| format!("cannot write to {}", folder.display()))?;
        }
        Ok(Self {
            peers: fs::read_to_string(file)?,
            clients: free_addresses(CLIENT_PORTS)?,
            folder,
        })
    }

    /// Starts a node, and waits until it accepts clients.
    async fn start(&self, index: usize) -> anyhow::Result<Process> {
        let id = (index + 1).to_string();
        let listen = self.peer_address(index).context("the file `peers` is damaged")?;
        let mut child = Command::new(env::current_exe()?)
            .args(["node", "--child", "--quiet", "--id", &id])
            .args(["--listen", listen, "--peers", &self.peers])
            .args(["--client", &self.clients[index].to_string(), "--data"])
            .arg(self.folder.join(&id))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Otherwise Ctrl-C would reach the node directly, and it would seem to have died.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let stdin = child.stdin.take().context("stdin is a pipe")?;
        let stdout = child.stdout.take().context("stdout is a pipe")?;
        let line = BufReader::new(stdout).lines().next_line().await?;
        let line = line.with_context(|| format!("node {id} did not start"))?;
        println!("  {line}, process {}", child.id().unwrap_or_default());
        Ok(Process { child, stdin })
    }

    /// Looks a node up in `peers`, which reads `1=ADDRESS,2=ADDRESS,3=ADDRESS`.
    fn peer_address(&self, index: usize) -> Option<&str> {
        let peer = self.peers.split(',').nth(index)?;
        let (_, address) = peer.split_once('=')?;
        Some(address)
    }
}

/// Returns loopback addresses with these ports, or with free ones where they are taken.
fn free_addresses(ports: [u16; 3]) -> io::Result<Vec<SocketAddr>> {
    let bind = |port| TcpListener::bind(("127.0.0.1", port));
    let listeners = ports.into_iter().map(|port| bind(port).or_else(|_| bind(0)));
    // All three are held at once, so that they differ.
    let listeners: Vec<_> = listeners.collect::<io::Result<_>>()?;
    listeners.iter().map(TcpListener::local_addr).collect()
}
