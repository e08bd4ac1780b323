//! Runs three nodes as child processes, and talks to them as a client.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::process::{self, Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use raft_cluster::NodeId;

use super::server::{client_address, peer_address};

/// How long a client keeps trying.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// These ports are below the range that the system uses for outgoing connections.
const BASE_PORTS: Range<u16> = 20_000..30_000;
const PORT_ATTEMPTS: usize = 100;

/// The running nodes. Dropping this kills them.
#[derive(Default)]
pub(crate) struct Processes(BTreeMap<NodeId, Child>);

impl Processes {
    pub(crate) fn start(&mut self, id: NodeId, mut command: Command) -> io::Result<()> {
        let child = command.stdin(Stdio::piped()).spawn()?;
        self.0.insert(id, child);
        Ok(())
    }

    /// Does the same as `kill -9`.
    pub(crate) fn kill(&mut self, id: NodeId) {
        if let Some(mut child) = self.0.remove(&id) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for id in 1..=3 {
            self.kill(id);
        }
    }
}

/// Ends this process when its standard input closes, so that a node cannot outlive its parent.
pub(crate) fn exit_with_parent() {
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        process::exit(0);
    });
}

/// Finds a base port at which the client and peer ports of all three nodes are free.
pub(crate) fn free_base_port() -> u16 {
    for _ in 0..PORT_ATTEMPTS {
        let base = fastrand::u16(BASE_PORTS);
        let mut addresses =
            (1..=3).flat_map(|id| [client_address(base, id), peer_address(base, id)]);
        if addresses.all(is_free) {
            return base;
        }
    }
    panic!("there are no free ports");
}

fn is_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok()
}

/// Sends a request to node `first`, and then to the others in turn until one can answer it. All
/// requests of this service are safe to repeat.
pub(crate) fn request(base_port: u16, first: NodeId, line: &str) -> String {
    let start = Instant::now();
    let mut id = first;
    loop {
        match request_once(base_port, id, line) {
            Ok(reply) if reply != "unknown" && !reply.starts_with("failed") => return reply,
            failure => assert!(start.elapsed() < CLIENT_TIMEOUT, "{line}: {failure:?}"),
        }
        id = id % 3 + 1;
        pause();
    }
}

fn request_once(base_port: u16, id: NodeId, line: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(client_address(base_port, id))?;
    socket.set_read_timeout(Some(CLIENT_TIMEOUT))?;
    socket.write_all(format!("{line}\n").as_bytes())?;
    BufReader::new(socket).lines().next().ok_or(io::ErrorKind::UnexpectedEof)?
}

#[expect(clippy::disallowed_methods, reason = "the protocol has no way to wait, so clients poll")]
pub(crate) fn pause() {
    thread::sleep(POLL_INTERVAL);
}
