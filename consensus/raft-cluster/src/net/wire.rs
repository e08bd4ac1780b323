//! Whom a node calls, what it asks of them, and what it knows of others.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use super::frame::{Frame, bad};
use super::greeting::{Greeting, Known};
use super::{Local, Options, dial};
use crate::{Answerer, Network, NodeId, Request};

/// So many requests to one peer may be unanswered.
pub(super) const MOST: usize = 1024;

/// A connection to another node, plain or with TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {
    /// Whether the other side may say that it is that node.
    fn may_be(&self, _: NodeId) -> bool {
        true
    }
}

impl Stream for TcpStream {}

/// One node's way to the others: its [`Network`].
#[derive(Debug)]
pub struct Wire {
    pub(super) options: Options,
    runtime: Handle,
    /// The wire keeps no node alive: the node has the wire.
    local: OnceLock<Weak<dyn Local>>,
    /// 0 as long as it is of none.
    pub(super) cluster: AtomicU64,
    /// The number of the last request.
    last: AtomicU64,
    /// Whom it calls, or once did.
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    pub(super) known: Mutex<BTreeMap<NodeId, Known>>,
    /// Who has come and not greeted. Dropping one of these ends its connection.
    pub(super) strangers: Mutex<VecDeque<oneshot::Sender<()>>>,
}

#[derive(Debug)]
struct Peer {
    /// `None` when it is called no more.
    address: watch::Sender<Option<String>>,
    /// Those of the connection, which alone keeps them.
    calls: Weak<Calls>,
    /// Why the last connection ended, or did not come about.
    why: String,
}

/// What is asked on one connection. When that ends, who waits is told that no reply will come.
pub(super) struct Calls {
    queue: mpsc::Sender<Vec<u8>>,
    room: Arc<Semaphore>,
    unanswered: Mutex<BTreeMap<u64, (Answerer, OwnedSemaphorePermit)>>,
}

impl Network for Wire {
    /// Drops `answer`, which says that no reply will come, if there is no connection or no room.
    fn ask(&self, to: NodeId, request: Request, answer: Answerer) {
        let calls = self.peers.lock().get(&to).and_then(|peer| peer.calls.upgrade());
        let Some(calls) = calls else { return };
        let number = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        let frame = Frame::Request(number, request).to_bytes();
        // With this least weight there are never more than `MOST`.
        let weight = frame.len().max(self.options.room.div_ceil(MOST)) as u32;
        let room = Arc::clone(&calls.room).try_acquire_many_owned(weight);
        let Ok(room) = room else { return };
        calls.unanswered.lock().insert(number, (answer, room));
        // If the connection has ended, `calls` goes now, and the answer with it.
        let _ = calls.queue.try_send(frame);
    }
}

impl Calls {
    pub(super) fn new(room: usize) -> (Arc<Self>, mpsc::Receiver<Vec<u8>>) {
        let (queue, requests) = mpsc::channel(MOST);
        let (room, unanswered) = (Arc::new(Semaphore::new(room)), Mutex::default());
        (Arc::new(Self { queue, room, unanswered }), requests)
    }

    /// Brings a reply to who asked.
    pub(super) fn answer(&self, frame: &Frame) -> io::Result<()> {
        let (number, reply) = match frame {
            Frame::Beat => return Ok(()),
            Frame::Reply(number, reply) => (number, reply),
            Frame::Request(..) => return Err(bad("a request to who has called")),
        };
        let asked = self.unanswered.lock().remove(number);
        let (answer, _) = asked.ok_or_else(|| bad("an answer to nothing that was asked"))?;
        if let Some(reply) = reply {
            answer.answer(*reply);
        }
        Ok(())
    }
}

impl Wire {
    pub(super) fn new(options: Options, runtime: Handle) -> Self {
        let cluster = AtomicU64::new(options.cluster);
        let (local, last, peers, known, strangers) = <_>::default();
        Self { options, runtime, local, cluster, last, peers, known, strangers }
    }

    /// Calls a peer from now on, by `host:port`. Another address takes the place of the one before. Does
    /// nothing for the node's own name, so that one list will do for all nodes.
    pub fn connect(self: &Arc<Self>, peer: NodeId, address: impl Into<String>) {
        if peer == 0 || peer == self.options.node {
            return;
        }
        let mut peers = self.peers.lock();
        let peer = peers.entry(peer).or_insert_with(|| {
            let (address, wanted) = watch::channel(None);
            // One task for each name, so that there is one connection at a time.
            self.runtime.spawn(dial::keep_calling(Arc::clone(self), peer, wanted));
            Peer { address, calls: Weak::new(), why: "it was not tried yet".into() }
        });
        let new = Some(address.into());
        peer.address.send_if_modified(|old| std::mem::replace(old, new.clone()) != new);
    }

    /// Calls a peer no more. If it takes part no more, it may come back with another disk.
    pub fn disconnect(&self, peer: NodeId) {
        if let Some(peer) = self.peers.lock().get(&peer) {
            peer.address.send_replace(None);
        }
        self.known.lock().remove(&peer);
    }

    /// The peers that are called, with their addresses, and why there is no connection, if there is none: they
    /// are called again and again.
    pub fn peers(&self) -> BTreeMap<NodeId, (String, Option<String>)> {
        let why = |peer: &Peer| (peer.calls.strong_count() == 0).then(|| peer.why.clone());
        let of = |peer: &Peer| Some((peer.address.borrow().clone()?, why(peer)));
        self.peers.lock().iter().filter_map(|(id, peer)| Some((*id, of(peer)?))).collect()
    }

    /// Opens a connection for what the program itself says to a peer, whose [`Local::opened`] gets the other end.
    /// However much goes over it, no heartbeat waits behind that.
    ///
    /// # Errors
    ///
    /// When there is no such peer, it cannot be reached, or either side refuses the other. Nothing was said then.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future closes the connection, although the peer's
    /// [`Local::opened`] may already have received the other end.
    pub async fn open(&self, peer: NodeId) -> io::Result<Box<dyn Stream>> {
        let address = self.peers.lock().get(&peer).and_then(|it| it.address.borrow().clone());
        let address =
            address.ok_or_else(|| io::Error::other("no address of this node is known"))?;
        dial::connect(self, peer, &address, true).await.map_err(io::Error::other)
    }

    /// The cluster that it is of; 0 if it is of none yet.
    pub fn cluster(&self) -> u64 {
        self.cluster.load(Ordering::SeqCst)
    }

    /// What a node said in its greeting, whoever called the other.
    pub fn info(&self, node: NodeId) -> Option<String> {
        self.known.lock().get(&node).map(|known| known.info.clone())
    }

    /// How many connections have come in: of nodes, and of those that have not greeted.
    pub fn guests(&self) -> (usize, usize) {
        let guests = self.known.lock().values().filter(|known| known.is_here()).count();
        (guests, self.strangers.lock().iter().filter(|stranger| !stranger.is_closed()).count())
    }

    pub(super) fn serve(&self, local: Weak<dyn Local>) {
        self.local.set(local).expect("whoever is bound serves once");
    }

    /// The node, unless it is gone.
    pub(super) fn local(&self) -> Option<Arc<dyn Local>> {
        self.local.get()?.upgrade()
    }

    pub(super) fn greeting(&self, to: NodeId) -> Greeting {
        let Options { node, disk, ref info, .. } = self.options;
        Greeting { cluster: self.cluster(), node, disk, to, info: info.clone(), opens: false }
    }

    pub(super) fn is_peer(&self, node: NodeId) -> bool {
        self.peers.lock().get(&node).is_some_and(|peer| peer.address.borrow().is_some())
    }

    /// The connection to a peer is up.
    pub(super) fn up(&self, peer: NodeId, calls: &Arc<Calls>) {
        if let Some(peer) = self.peers.lock().get_mut(&peer) {
            peer.calls = Arc::downgrade(calls);
        }
    }

    /// It is gone, or there was none.
    pub(super) fn down(&self, peer: NodeId, why: String) {
        if let Some(peer) = self.peers.lock().get_mut(&peer) {
            peer.why = why;
        }
    }

    /// All connections have ended.
    pub(super) fn close(&self) {
        self.peers.lock().clear();
    }
}
