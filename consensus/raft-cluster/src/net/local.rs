//! How incoming messages reach the local node.

use tokio::sync::mpsc::OwnedPermit;

use super::frame::Frame;
use super::stream::Stream;
use crate::message::Request;
use crate::node::Node;
use crate::traits::{Answerer, Machine};
use crate::types::NodeId;

/// The receiver of everything that other nodes send to this one.
pub trait Local: Send + Sync + 'static {
    /// Handles a Raft request from another node.
    fn serve(&self, from: NodeId, request: Request, answer: Answerer);

    /// Decides whether to talk to a node that has named its disk in its greeting.
    ///
    /// The wire itself remembers disks only until the process ends. To recognize a wiped node after
    /// a restart, store the disk's ID before you return. [`Service`](crate::service::Service) does
    /// that for you, and also recognizes old copies of a disk.
    fn admits(&self, _node: NodeId, _disk: u64) -> bool {
        true
    }

    /// Receives a connection that another node has [opened](super::Wire::open). It must not block.
    fn opened(&self, _from: NodeId, _stream: Box<dyn Stream>) {}
}

impl<M: Machine> Local for Node<M> {
    fn serve(&self, from: NodeId, request: Request, answer: Answerer) {
        self.serve(from, request, answer);
    }
}

/// A request from a peer's `Wire::call`. Dropping it tells the peer that no response will come.
pub(crate) struct IncomingCall {
    pub(crate) from: NodeId,
    pub(crate) request: Vec<u8>,
    pub(super) number: u64,
    /// A reserved slot in the connection's queue. `None` once the response has been sent.
    pub(super) slot: Option<OwnedPermit<Vec<u8>>>,
}

impl IncomingCall {
    pub(crate) fn respond(mut self, response: Vec<u8>) {
        self.send(Some(response));
    }

    fn send(&mut self, response: Option<Vec<u8>>) {
        if let Some(slot) = self.slot.take() {
            slot.send(Frame::Response(self.number, response).to_bytes());
        }
    }
}

impl Drop for IncomingCall {
    fn drop(&mut self) {
        self.send(None);
    }
}
