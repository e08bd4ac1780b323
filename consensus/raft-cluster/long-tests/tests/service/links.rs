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

#[derive(Default)]
pub(crate) struct Links {
    /// Where each running node really listens.
    pub(crate) targets: Mutex<BTreeMap<NodeId, SocketAddr>>,
    /// Pairs of a sender and a receiver.
    blocked: watch::Sender<BTreeSet<(NodeId, NodeId)>>,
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

    pub(crate) fn block(&self, from: NodeId, to: NodeId) {
        self.blocked.send_modify(|blocked| blocked.extend([(from, to)]));
    }

    pub(crate) fn isolate(&self, node: NodeId) {
        for other in 1..=5 {
            self.block(node, other);
            self.block(other, node);
        }
    }

    pub(crate) fn heal(&self) {
        self.blocked.send_modify(BTreeSet::clear);
    }

    async fn forward(self: Arc<Self>, mut caller: TcpStream, to: NodeId) -> io::Result<()> {
        // The greeting has a header of 12 bytes, the cluster's ID, and then the caller's ID.
        let mut start = [0; 28];
        caller.read_exact(&mut start).await?;
        let from = NodeId::from_le_bytes(*start.last_chunk().unwrap());
        let target = self.targets.lock().get(&to).copied();
        let mut callee = TcpStream::connect(target.ok_or(io::ErrorKind::NotFound)?).await?;
        caller.set_nodelay(true)?;
        callee.set_nodelay(true)?;
        callee.write_all(&start).await?;
        let (from_caller, to_caller) = caller.split();
        let (from_callee, to_callee) = callee.split();
        tokio::select! {
            ended = self.copy(from_caller, to_callee, (from, to)) => ended,
            ended = self.copy(from_callee, to_caller, (to, from)) => ended,
        }
    }

    async fn copy(
        &self,
        mut reader: ReadHalf<'_>,
        mut writer: WriteHalf<'_>,
        link: (NodeId, NodeId),
    ) -> io::Result<()> {
        let mut blocked = self.blocked.subscribe();
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = reader.read(&mut buffer).await?;
            let _ = blocked.wait_for(|blocked| !blocked.contains(&link)).await;
            if length == 0 {
                return Ok(());
            }
            writer.write_all(&buffer[..length]).await?;
        }
    }
}
