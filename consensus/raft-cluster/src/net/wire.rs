//! The state that all connections of a node share, through which the node reaches its peers.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::dial;
use super::frame::invalid;
use super::greeting::Greeting;
use super::local::Local;
use super::outbox::{CallError, Outbox};
use super::tls::Tls;
use crate::identity::Identity;
use crate::message::Request;
use crate::traits::{Answerer, Network};
use crate::types::NodeId;

const NOT_DIALED: &str = "no connection has been attempted yet";

/// A node's connections to its peers.
pub(crate) struct Wire {
    pub(super) node: NodeId,
    info: String,
    pub(super) tls: Option<Tls>,
    pub(super) identity: Arc<Identity>,
    /// Weak, because the local node owns the wire.
    local: OnceLock<Weak<dyn Local>>,
    /// The nodes that this node dials, or once did.
    pub(super) peers: Mutex<BTreeMap<NodeId, Peer>>,
    /// The text in the latest greeting of each node that has been accepted.
    pub(super) infos: Mutex<BTreeMap<NodeId, String>>,
    /// The incoming connection of each node. Dropping an element closes it.
    pub(super) accepted: Mutex<BTreeMap<NodeId, oneshot::Sender<()>>>,
    /// The incoming connections that have not been accepted yet. Dropping an element closes one.
    pub(super) unidentified: Mutex<VecDeque<oneshot::Sender<()>>>,
}

pub(super) struct Peer {
    /// `None` once the peer is no longer dialed.
    address: watch::Sender<Option<String>>,
    /// Owned by the connection, so it can be upgraded only while there is one.
    pub(super) outbox: Weak<Outbox>,
    /// Why the last connection failed or ended.
    pub(super) last_error: String,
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
    pub(crate) fn new(
        node: NodeId,
        info: String,
        tls: Option<Tls>,
        identity: Arc<Identity>,
    ) -> Self {
        Self {
            node,
            info,
            tls,
            identity,
            local: OnceLock::new(),
            peers: Mutex::default(),
            infos: Mutex::default(),
            accepted: Mutex::default(),
            unidentified: Mutex::default(),
        }
    }

    /// Dials exactly these nodes from now on, except for this node itself. Must be called on the
    /// network thread.
    pub(crate) fn set_peers(self: &Arc<Self>, addresses: &BTreeMap<NodeId, String>) {
        let mut peers = self.peers.lock();
        for &id in addresses.keys().filter(|id| **id != self.node) {
            peers.entry(id).or_insert_with(|| self.start_dialing(id));
        }
        for (id, peer) in peers.iter() {
            let address = addresses.get(id);
            if peer.address.borrow().as_ref() == address {
                continue;
            }
            peer.address.send_replace(address.cloned());
            if address.is_none() {
                self.accepted.lock().remove(id);
            }
        }
    }

    /// Starts one task per peer, so there is at most one outgoing connection to it at a time.
    fn start_dialing(self: &Arc<Self>, id: NodeId) -> Peer {
        let (address, addresses) = watch::channel(None);
        tokio::spawn(dial::keep_connected(Arc::clone(self), id, addresses));
        Peer { address, outbox: Weak::new(), last_error: NOT_DIALED.into() }
    }

    /// Returns why there is no connection to a peer, if there is none.
    pub(crate) fn connection_error(&self, id: NodeId) -> Option<String> {
        match self.peers.lock().get(&id) {
            Some(peer) => (peer.outbox.strong_count() == 0).then(|| peer.last_error.clone()),
            None => (id != self.node).then(|| NOT_DIALED.into()),
        }
    }

    /// Returns the text from a node's greeting.
    pub(crate) fn info(&self, id: NodeId) -> Option<String> {
        if id == self.node { Some(self.info.clone()) } else { self.infos.lock().get(&id).cloned() }
    }

    /// Sends a request to a peer's service, at most once, and waits for the response.
    pub(crate) async fn call(&self, to: NodeId, request: Vec<u8>) -> Result<Vec<u8>, CallError> {
        // Do not keep the outbox while waiting: dropping it is what reports a lost connection.
        let response = self.outbox(to).ok_or(CallError::NotSent)?.send_call(request)?;
        response.await.map_err(|_| CallError::Lost)
    }

    fn outbox(&self, peer: NodeId) -> Option<Arc<Outbox>> {
        self.peers.lock().get(&peer)?.outbox.upgrade()
    }

    pub(super) fn greeting(&self, to: NodeId) -> Greeting {
        Greeting { node: self.node, to, info: self.info.clone() }
    }

    pub(super) fn set_local(&self, local: Weak<dyn Local>) {
        self.local.set(local).expect("a wire has only one network thread");
    }

    pub(super) fn local(&self) -> io::Result<Arc<dyn Local>> {
        let local = self.local.get().and_then(Weak::upgrade);
        local.ok_or_else(|| invalid("the local node has been dropped"))
    }
}
