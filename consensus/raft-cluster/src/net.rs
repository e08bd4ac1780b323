//! The [`Network`](crate::Network) of a service, over TCP.
//!
//! A node dials each of its peers and sends its requests on that connection. The replies come back
//! on the same connection, in any order, so each pair of nodes has two connections. All connections
//! are tasks on one thread, and all queues are bounded: a request that does not fit is dropped, and
//! Raft sends it again.
//!
//! [`Wire`] encodes a request as a frame (`frame.rs`) and queues it (`outbox.rs`). The connection
//! to the peer carries it (`dial.rs`), once both sides have accepted each other (`greeting.rs`,
//! `connection.rs`), and the peer passes it to its node (`serve.rs`).

mod connection;
mod dial;
mod frame;
mod greeting;
mod local;
mod outbox;
mod serve;
mod stream;
#[cfg_attr(not(feature = "tls"), path = "net/no_tls.rs")]
mod tls;
mod wire;

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::select;
use tokio::sync::oneshot;

pub(crate) use local::{IncomingCall, Local};
pub(crate) use outbox::CallError;
pub use tls::Tls;
pub(crate) use wire::Wire;

/// The largest command, batch of entries or piece of a snapshot.
pub(crate) const MAX_PAYLOAD_BYTES: usize = 64 << 20;
/// The limit on one frame, and on all unanswered frames to one peer: the largest payload, and its
/// headers.
const MAX_PENDING_BYTES: usize = MAX_PAYLOAD_BYTES + (1 << 20);
/// A connection is closed if it stays silent this long, or has not been accepted by then.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The network thread. Dropping it closes all connections and waits for the thread to end.
pub(crate) struct NetworkThread {
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl NetworkThread {
    /// Starts to accept connections for `local`. The thread also runs `tasks`.
    pub(crate) fn start(
        listener: std::net::TcpListener,
        wire: Arc<Wire>,
        local: &Arc<impl Local>,
        tasks: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        wire.set_local(Arc::downgrade(local) as _);
        runtime.spawn(tasks);
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            runtime.block_on(async {
                let listener = TcpListener::from_std(listener).expect("it is bound");
                select! {
                    () = serve::listen(wire, listener) => {}
                    _ = stopped => {}
                }
            });
        });
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for NetworkThread {
    fn drop(&mut self) {
        drop(self.stop.take());
        // If the thread panicked, the panic has already been printed.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
