//! How incoming messages reach the local node.

use std::sync::Arc;

use tokio::sync::mpsc::OwnedPermit;

use super::frame::Frame;
use crate::message::Request;
use crate::traits::Answerer;
use crate::types::NodeId;

/// The receiver of everything that other nodes send to this one.
pub(crate) trait Local: Send + Sync + 'static {
    /// Handles a Raft request from another node.
    fn serve(&self, from: NodeId, request: Request, answer: Answerer);

    /// Handles a request from another node's service. It must not block.
    fn call(self: Arc<Self>, call: IncomingCall);

    /// Returns whether another node votes, according to the local log.
    fn is_voter(&self, peer: NodeId) -> bool;

    /// Stops the node, because a peer has shown that it has lost data.
    fn refused(&self, reason: String);
}

/// A request from a peer's `Wire::call`. Dropping it tells the peer that no response will come.
pub(crate) struct IncomingCall {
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
