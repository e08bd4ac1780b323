//! The state that all connections of a node share, and the decision which nodes to talk to.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::spawn_blocking;

use super::frame::{self, Frame};
use super::greeting::{Greeting, Purpose};
use super::handshake;
use super::local::{IncomingCall, Local};
use super::options::Options;
use super::outbox::Outbox;
use super::stream::Stream;
use crate::identity::Identity;
use crate::types::NodeId;

const OTHER_DISK: &str = "a node with that ID was seen with another disk; either two nodes have the \
                          same ID, or one has lost its disk and must join with a new ID";

/// This node's side of all its connections.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) options: Options,
    pub(super) hooks: Option<Hooks>,
    /// Weak, because the node owns the wire.
    local: OnceLock<Weak<dyn Local>>,
    /// 0 until the node has joined a cluster.
    cluster: AtomicU64,
    /// The nodes that this node dials, or once did.
    pub(super) peers: Mutex<BTreeMap<NodeId, Peer>>,
    pub(super) known: Mutex<BTreeMap<NodeId, Known>>,
    /// Incoming connections that have not sent a greeting yet. Dropping an element closes one.
    pub(super) unidentified: Mutex<VecDeque<oneshot::Sender<()>>>,
}

/// What a `Service` adds to the wire.
#[derive(Debug)]
pub(crate) struct Hooks {
    pub(crate) identity: Arc<Identity>,
    pub(crate) calls: mpsc::Sender<IncomingCall>,
}

#[derive(Debug)]
pub(super) struct Peer {
    /// `None` once the peer is no longer dialed.
    pub(super) address: watch::Sender<Option<String>>,
    /// Owned by the connection, so it can be upgraded only while there is one.
    pub(super) outbox: Weak<Outbox>,
    /// Why the last connection failed or ended.
    pub(super) last_error: String,
}

/// A node that has sent a greeting, and is a peer or still connected.
#[derive(Debug)]
pub(super) struct Known {
    disk: u64,
    pub(super) info: String,
    /// Whether it was a peer at the time. If not, it may later join with another disk.
    was_peer: bool,
    /// Dropping this closes its incoming connection.
    connection: Option<oneshot::Sender<()>>,
}

impl Known {
    pub(super) fn is_connected(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| !connection.is_closed())
    }
}

/// A connection on which both sides have accepted each other.
pub(super) struct Connection {
    pub(super) peer: NodeId,
    pub(super) stream: Box<dyn Stream>,
    /// The random token that the peer chose when it started, if it is a `Service`.
    pub(super) run_token: Option<u64>,
}

impl Endpoint {
    pub(super) fn new(options: Options, hooks: Option<Hooks>) -> Self {
        Self {
            cluster: AtomicU64::new(options.cluster),
            options,
            hooks,
            local: OnceLock::new(),
            peers: Mutex::default(),
            known: Mutex::default(),
            unidentified: Mutex::default(),
        }
    }

    pub(super) fn cluster(&self) -> u64 {
        self.cluster.load(SeqCst)
    }

    pub(super) fn set_local(&self, local: Weak<dyn Local>) {
        self.local.set(local).expect("`Bound::serve` can be called only once");
    }

    /// Returns the local node, unless it has been dropped.
    pub(super) fn local(&self) -> Option<Arc<dyn Local>> {
        self.local.get()?.upgrade()
    }

    pub(super) fn address_of(&self, node: NodeId) -> Option<String> {
        self.peers.lock().get(&node)?.address.borrow().clone()
    }

    pub(super) fn greeting(&self, to: NodeId) -> Greeting {
        Greeting {
            cluster: self.cluster(),
            node: self.options.node,
            disk: self.options.disk,
            to,
            info: self.options.info.clone(),
            purpose: Purpose::Raft,
        }
    }

    /// Accepts a node's greeting, or returns the reason for refusing it. A node has at most one
    /// incoming Raft connection, so `connection` replaces and closes the previous one. It is `None`
    /// for a greeting on any other kind of connection.
    pub(super) async fn admit(
        &self,
        other: &Greeting,
        connection: Option<oneshot::Sender<()>>,
    ) -> Result<(), &'static str> {
        let Greeting { node, disk, .. } = *other;
        self.check_ids(other)?;
        let local = self.local();
        // `admits` may write to the disk.
        let admits = spawn_blocking(move || local.is_none_or(|local| local.admits(node, disk)));
        let is_admitted = admits.await.unwrap_or(false);

        let mut known = self.known.lock();
        known.retain(|id, known| known.is_connected() || (known.was_peer && self.is_peer(*id)));
        let has_other_disk = known.get(&node).is_some_and(|known| known.disk != disk);
        if !is_admitted || has_other_disk {
            return Err(OTHER_DISK);
        }

        let previous = known.remove(&node).and_then(|known| known.connection);
        let connection = connection.or(previous);
        let was_peer = self.is_peer(node);
        known.insert(node, Known { disk, info: other.info.clone(), was_peer, connection });
        Ok(())
    }

    /// Returns whether this node currently dials `node`.
    fn is_peer(&self, node: NodeId) -> bool {
        self.address_of(node).is_some()
    }

    /// Checks that a greeting comes from another node of this cluster, and is meant for this node.
    fn check_ids(&self, other: &Greeting) -> Result<(), &'static str> {
        let Greeting { cluster, node, to, .. } = *other;
        if to == self.options.node {
            // A node that has no cluster yet joins that of the first node that asks for it.
            let _ = self.cluster.compare_exchange(0, cluster, SeqCst, SeqCst);
        }
        if cluster == 0 || cluster != self.cluster() {
            return Err("the node belongs to another cluster; check the addresses of the peers");
        }
        if to != self.options.node {
            return Err("another node listens at that address; check the addresses of the peers");
        }
        if node == self.options.node {
            return Err("both nodes have the same ID; node IDs must be unique");
        }
        Ok(())
    }

    /// Completes a connection after the greetings. Services check each other's data folders here.
    pub(super) async fn establish(
        &self,
        peer: &Greeting,
        mut stream: Box<dyn Stream>,
    ) -> io::Result<Connection> {
        let run_token = match &self.hooks {
            Some(hooks) => Some(handshake::verify(&hooks.identity, peer, &mut stream).await?.token),
            None => None,
        };
        Ok(Connection { peer: peer.node, stream, run_token })
    }

    /// Writes `outgoing` to a connection and passes incoming frames to `handle`, until it closes.
    pub(super) async fn exchange_frames(
        &self,
        connection: Connection,
        outgoing: mpsc::Receiver<Vec<u8>>,
        handle: impl Fn(Frame) -> io::Result<()>,
    ) -> io::Result<()> {
        let Connection { peer, stream, run_token } = connection;
        let identity = self.hooks.as_ref().map(|hooks| &*hooks.identity);
        let own_progress = || identity.map_or(0, Identity::progress);
        let handle = |frame| match frame {
            Frame::KeepAlive => Ok(()),
            Frame::Progress(progress) => {
                let (identity, run_token) = identity
                    .zip(run_token)
                    .ok_or_else(|| frame::invalid("only services send progress"))?;
                identity.note_progress(peer, run_token, progress);
                Ok(())
            }
            other => handle(other),
        };
        let (reader, writer) = tokio::io::split(stream);
        let Options { timeout, max_pending_bytes, .. } = self.options;
        tokio::select! {
            ended = frame::read(reader, timeout, max_pending_bytes, handle) => ended,
            ended = frame::write(writer, timeout, outgoing, own_progress) => ended,
        }
    }
}
