//! The handle through which a node reaches its peers.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use tokio::runtime::Handle;
use tokio::sync::watch;

use super::dial;
use super::endpoint::{Endpoint, Peer};
use super::greeting::Purpose;
use super::outbox::{CallError, Outbox};
use super::stream::Stream;
use crate::message::Request;
use crate::traits::{Answerer, Network};
use crate::types::NodeId;

/// A node's connections to its peers. It implements [`Network`].
#[derive(Debug)]
pub struct Wire {
    pub(super) endpoint: Arc<Endpoint>,
    runtime: Handle,
}

impl Network for Wire {
    /// Drops `answer` if there is no connection to the peer, or its queue is full.
    fn ask(&self, to: NodeId, request: Request, answer: Answerer) {
        if let Some(outbox) = self.outbox(to) {
            outbox.send_raft_request(request, answer);
        }
    }
}

impl Wire {
    pub(super) fn new(endpoint: Arc<Endpoint>, runtime: Handle) -> Self {
        Self { endpoint, runtime }
    }

    /// Starts to dial a peer at `host:port`, or changes its address. This node's own ID is ignored,
    /// so all nodes can use the same list.
    pub fn connect(&self, peer: NodeId, address: impl Into<String>) {
        if peer == 0 || peer == self.endpoint.options.node {
            return;
        }
        let address = Some(address.into());
        let mut peers = self.endpoint.peers.lock();
        let state = peers.entry(peer).or_insert_with(|| {
            let (address, addresses) = watch::channel(None);
            // One task per peer, so there is at most one connection at a time.
            self.runtime.spawn(dial::keep_connected(Arc::clone(&self.endpoint), peer, addresses));
            Peer {
                address,
                outbox: Weak::new(),
                last_error: "no connection has been attempted yet".into(),
            }
        });
        if *state.address.borrow() != address {
            state.address.send_replace(address);
        }
    }

    /// Stops dialing a peer, and forgets its disk.
    pub fn disconnect(&self, peer: NodeId) {
        if let Some(state) = self.endpoint.peers.lock().get(&peer) {
            state.address.send_replace(None);
        }
        self.endpoint.known.lock().remove(&peer);
    }

    /// Returns each peer's address and, if there is no connection to it, the reason.
    pub fn peers(&self) -> BTreeMap<NodeId, (String, Option<String>)> {
        let describe = |(id, peer): (&NodeId, &Peer)| {
            let address = peer.address.borrow().clone()?;
            let error = (peer.outbox.strong_count() == 0).then(|| peer.last_error.clone());
            Some((*id, (address, error)))
        };
        self.endpoint.peers.lock().iter().filter_map(describe).collect()
    }

    /// Opens a connection for the program's own messages, which then cannot delay heartbeats. The
    /// peer receives the other end in [`Local::opened`](super::Local::opened).
    ///
    /// # Errors
    ///
    /// If the peer is unknown or unreachable, or either side refuses the other.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future closes the connection, although the peer
    /// may already have received the other end.
    pub async fn open(&self, peer: NodeId) -> io::Result<Box<dyn Stream>> {
        let address = self.endpoint.address_of(peer);
        let address = address.ok_or_else(|| io::Error::other("the peer's address is not known"))?;
        let connection = dial::connect(&self.endpoint, peer, &address, Purpose::Application).await;
        Ok(connection.map_err(io::Error::other)?.stream)
    }

    /// Returns the ID of this node's cluster, or 0 if it has not joined one yet.
    pub fn cluster(&self) -> u64 {
        self.endpoint.cluster()
    }

    /// Returns the [`info`](super::Options::info) from a node's greeting.
    pub fn info(&self, node: NodeId) -> Option<String> {
        self.endpoint.known.lock().get(&node).map(|known| known.info.clone())
    }

    /// Counts the incoming connections: those of nodes, and those without a greeting so far.
    pub fn incoming_connections(&self) -> (usize, usize) {
        let nodes = self.endpoint.known.lock().values().filter(|node| node.is_connected()).count();
        let unidentified = self.endpoint.unidentified.lock();
        (nodes, unidentified.iter().filter(|connection| !connection.is_closed()).count())
    }

    /// Sends a request to a peer's service, at most once, and waits for the response.
    pub(crate) async fn call(&self, to: NodeId, request: Vec<u8>) -> Result<Vec<u8>, CallError> {
        // Do not keep the outbox while waiting: dropping it is what reports a lost connection.
        let response = self.outbox(to).ok_or(CallError::NotSent)?.send_call(request)?;
        response.await.map_err(|_| CallError::Lost)
    }

    /// Runs a task on the network thread, until that thread ends.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    fn outbox(&self, peer: NodeId) -> Option<Arc<Outbox>> {
        self.endpoint.peers.lock().get(&peer)?.outbox.upgrade()
    }
}
