//! A [`Network`](crate::Network) over TCP.
//!
//! A node dials each of its peers and sends its requests on that connection. The replies come back
//! on the same connection, in any order, so each pair of nodes has two connections. All connections
//! are tasks on one thread, and all queues are bounded: a request that does not fit is dropped, and
//! Raft sends it again. A program can also [open](Wire::open) connections for its own messages.
//!
//! [`Wire`] encodes a request as a frame (`frame.rs`) and queues it (`outbox.rs`). The connection
//! to the peer carries it (`dial.rs`), after an exchange of greetings (`greeting.rs`, `endpoint.rs`),
//! and the peer passes it to its node (`serve.rs`).
//!
//! With [`Options::tls`], both sides authenticate with certificates and all traffic is encrypted.
//! This needs the crate's `tls` feature. Without it, use a network that only trusted hosts can reach.

mod dial;
mod endpoint;
mod frame;
mod greeting;
mod handshake;
mod local;
mod options;
mod outbox;
mod serve;
mod stream;
#[cfg_attr(not(feature = "tls"), path = "net/no_tls.rs")]
mod tls;
mod wire;

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};

use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::select;
use tokio::sync::oneshot;

use endpoint::Endpoint;

pub(crate) use endpoint::Hooks;
pub(crate) use local::IncomingCall;
pub use local::Local;
pub(crate) use options::MAX_PAYLOAD_BYTES;
pub use options::Options;
pub(crate) use outbox::CallError;
pub use stream::Stream;
pub use tls::Tls;
pub use wire::Wire;

/// A bound address. It accepts no connections and dials no peers until you call
/// [`serve`](Self::serve).
#[must_use = "no connection is accepted until you call `serve`"]
#[derive(Debug)]
pub struct Bound {
    address: SocketAddr,
    /// Must be dropped before `tcp`, which joins the thread that waits for this signal.
    start: SyncSender<()>,
    tcp: Tcp,
}

/// The network thread. Dropping it closes all connections and waits for the thread to end.
#[derive(Debug)]
pub struct Tcp {
    wire: Arc<Wire>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Bound {
    /// Binds an address. Port 0 selects any free port.
    ///
    /// # Errors
    ///
    /// If the address cannot be bound, or the options are invalid.
    pub fn new(options: Options, address: impl ToSocketAddrs) -> io::Result<Self> {
        Self::with_hooks(options, std::net::TcpListener::bind(address)?, None)
    }

    pub(crate) fn with_hooks(
        options: Options,
        listener: std::net::TcpListener,
        hooks: Option<Hooks>,
    ) -> io::Result<Self> {
        options.check()?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let endpoint = Arc::new(Endpoint::new(options, hooks));
        let wire = Arc::new(Wire::new(Arc::clone(&endpoint), runtime.handle().clone()));
        let (start, started) = sync_channel(1);
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            if started.recv().is_err() {
                return;
            }
            runtime.block_on(async {
                let listener = TcpListener::from_std(listener).expect("it is bound");
                select! {
                    () = serve::listen(endpoint, listener) => {}
                    _ = stopped => {}
                }
            });
        });
        let tcp = Tcp { wire, stop: Some(stop), thread: Some(thread) };
        Ok(Self { address, start, tcp })
    }

    /// Returns the address that it listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Returns the network to start a node with.
    pub fn wire(&self) -> Arc<Wire> {
        Arc::clone(&self.tcp.wire)
    }

    /// Starts to deliver requests to `node` and to dial its peers. It keeps only a weak reference
    /// to the node.
    pub fn serve(self, node: &Arc<impl Local>) -> Tcp {
        let node: Weak<dyn Local> = Arc::downgrade(node) as _;
        self.tcp.wire.endpoint.set_local(node);
        self.start.send(()).expect("the thread waits for it");
        self.tcp
    }
}

impl Drop for Tcp {
    fn drop(&mut self) {
        drop(self.stop.take());
        // If the thread panicked, the panic has already been printed.
        let _ = self.thread.take().map(JoinHandle::join);
        self.wire.endpoint.peers.lock().clear();
    }
}
