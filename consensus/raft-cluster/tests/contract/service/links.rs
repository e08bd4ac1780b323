//! A proxy in front of each node. It keeps the node's address across restarts, and can silently
//! hold back the data between any two nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use raft_cluster::NodeId;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// A greeting starts with a header of 12 bytes, and then the caller's ID.
const BYTES_THROUGH_CALLER_ID: usize = 12 + size_of::<NodeId>();
const BUFFER_BYTES: usize = 64 * 1024;

/// The proxies of all nodes of one cluster.
#[derive(Default)]
pub(crate) struct Links {
    /// Where each running node really listens.
    pub(crate) targets: Mutex<BTreeMap<NodeId, SocketAddr>>,
    blocked: watch::Sender<BTreeSet<Link>>,
}

/// One direction of the traffic between two nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Link {
    from: NodeId,
    to: NodeId,
}

impl Links {
    /// Starts the proxy for a node, and returns its address.
    pub(crate) async fn listen(self: &Arc<Self>, node: NodeId) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let links = Arc::clone(self);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&links).forward(socket, node));
            }
        });
        address
    }

    /// Holds back the data in one direction. The connections stay open.
    pub(crate) fn block(&self, from: NodeId, to: NodeId) {
        self.blocked.send_modify(|blocked| blocked.extend([Link { from, to }]));
    }

    /// Holds back all data from and to a node.
    pub(crate) fn isolate(&self, node: NodeId) {
        for other in 1..=5 {
            self.block(node, other);
            self.block(other, node);
        }
    }

    /// Unblocks all links, which delivers the data that was held back.
    pub(crate) fn heal(&self) {
        self.blocked.send_modify(BTreeSet::clear);
    }

    /// Connects a caller to node `to`, and copies their data until either closes the connection.
    async fn forward(self: Arc<Self>, mut caller: TcpStream, to: NodeId) -> io::Result<()> {
        let mut greeting_start = [0; BYTES_THROUGH_CALLER_ID];
        caller.read_exact(&mut greeting_start).await?;
        let from = NodeId::from_le_bytes(*greeting_start.last_chunk().unwrap());

        let target = self.targets.lock().get(&to).copied().ok_or(io::ErrorKind::NotFound)?;
        let mut callee = TcpStream::connect(target).await?;
        caller.set_nodelay(true)?;
        callee.set_nodelay(true)?;
        callee.write_all(&greeting_start).await?;

        let (from_caller, to_caller) = caller.split();
        let (from_callee, to_callee) = callee.split();
        tokio::select! {
            ended = self.copy(from_caller, to_callee, Link { from, to }) => ended,
            ended = self.copy(from_callee, to_caller, Link { from: to, to: from }) => ended,
        }
    }

    async fn copy(
        &self,
        mut reader: ReadHalf<'_>,
        mut writer: WriteHalf<'_>,
        link: Link,
    ) -> io::Result<()> {
        let mut blocked = self.blocked.subscribe();
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            let length = reader.read(&mut buffer).await?;
            // The end of the stream is held back too, so a blocked link hides a crash.
            let _ = blocked.wait_for(|blocked| !blocked.contains(&link)).await;
            if length == 0 {
                return Ok(());
            }
            writer.write_all(&buffer[..length]).await?;
        }
    }
}
