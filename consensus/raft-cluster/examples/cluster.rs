//! Three nodes replicate a counter over TCP. The leader stops, the other two carry on, and the
//! stopped node catches up when it is started again.
//!
//! All three run in this process. On real machines, each process would call `start` once.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use raft_cluster::service::{self, Options, Service, StartError};
use raft_cluster::{Index, Machine, NodeId};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let addresses = free_addresses()?;
    let mut nodes = BTreeMap::new();
    for id in 1..=3 {
        nodes.insert(id, start(id, &addresses, folder.path())?);
    }
    for node in nodes.values() {
        node.caught_up().await?;
    }
    println!("Node 1 sets the counter to {}.", raise(&nodes[&1], 10).await?);

    let mut leadership = nodes[&1].leadership();
    let current = *leadership.wait_for(|current| current.leader.is_some()).await?;
    let leader = current.leader.expect("it has waited for a leader");
    println!("Node {leader} leads, and stops without handing over.");
    nodes.remove(&leader);
    let other = leader % 3 + 1;
    println!("Node {other} sets the counter to {}.", raise(&nodes[&other], 20).await?);

    let restarted = start(leader, &addresses, folder.path())?;
    restarted.caught_up().await?;
    let value = restarted.read(|counter| counter.0).await?;
    println!("Node {leader} is back, and reads {value}.");
    assert_eq!(value, 20);
    Ok(())
}

/// Lets the operating system choose a port for each node.
fn free_addresses() -> io::Result<BTreeMap<NodeId, SocketAddr>> {
    let bind = || TcpListener::bind("127.0.0.1:0");
    let listeners = [(1, bind()?), (2, bind()?), (3, bind()?)];
    listeners.iter().map(|(id, listener)| Ok((*id, listener.local_addr()?))).collect()
}

fn start(
    id: NodeId,
    addresses: &BTreeMap<NodeId, SocketAddr>,
    folder: &Path,
) -> Result<Service<Counter>, StartError> {
    let mut options = Options::new(id, folder.join(id.to_string()), addresses[&id]);
    options.founders = addresses.iter().map(|(id, address)| (*id, address.to_string())).collect();
    Service::start(options, Counter(0))
}

/// Raises the counter to `value`. Doing that twice does no harm, so an unknown outcome is retried.
async fn raise(node: &Service<Counter>, value: u64) -> Result<u64, service::Error> {
    loop {
        match node.propose(&value.to_le_bytes()).await {
            Err(service::Error::Unknown) => {}
            outcome => return outcome,
        }
    }
}

/// The replicated state: a number that can only grow.
struct Counter(u64);

impl Machine for Counter {
    type Answer = u64;

    fn apply(&mut self, _: Index, command: &[u8]) -> u64 {
        // A panic would stop every node, so an invalid command changes nothing.
        let value = command.try_into().map_or(0, u64::from_le_bytes);
        self.0 = self.0.max(value);
        self.0
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.to_le_bytes().to_vec()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = u64::from_le_bytes(snapshot.try_into().expect("a snapshot has eight bytes"));
    }
}
