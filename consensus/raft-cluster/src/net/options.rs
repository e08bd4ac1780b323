//! The network settings of a node: its IDs, its certificate, and its timeouts and limits.

use std::io;
use std::time::Duration;

use super::tls::Tls;
use crate::types::NodeId;

const MAX_INFO_BYTES: usize = 1024;

/// The largest command, batch of entries or piece of a snapshot that the default options can carry.
pub(crate) const MAX_PAYLOAD_BYTES: usize = 64 << 20;

/// The settings of a [`Wire`](super::Wire). Create them with [`Options::new`], then change fields.
#[derive(Debug, Clone)]
pub struct Options {
    /// The cluster's ID. Nodes of other clusters are refused. With 0, the node joins the cluster of
    /// the first node that connects to it; see [`Wire::cluster`](super::Wire::cluster).
    pub cluster: u64,
    /// This node's ID.
    pub node: NodeId,
    /// The ID of its disk: a random number, chosen when the disk was empty and stored on it. A node
    /// that returns with another one is refused; see [`Local::admits`](super::Local::admits).
    pub disk: u64,
    /// Up to 1,024 bytes of text, which peers read with [`Wire::info`](super::Wire::info).
    pub info: String,
    /// This node's certificate. Either all nodes of a cluster have one, or none has.
    pub tls: Option<Tls>,
    /// The limit on the bytes of unanswered requests to one peer. A larger request is neither sent
    /// nor accepted, so all nodes must use the same value. Keep it about 1 MiB above the
    /// `uncommitted`, `batch` and `chunk` of the node's [`Config`](crate::Config), because an entry
    /// that cannot be sent blocks all later ones.
    pub max_pending_bytes: usize,
    /// A connection is closed if it stays silent this long, or has not sent its greeting by then.
    pub timeout: Duration,
    /// The pause before a peer is dialed again.
    pub retry: Duration,
}

impl Options {
    /// Returns options with limits that suit a local network.
    pub fn new(cluster: u64, node: NodeId, disk: u64) -> Self {
        Self {
            cluster,
            node,
            disk,
            info: String::new(),
            tls: None,
            // The largest payload, and its headers.
            max_pending_bytes: MAX_PAYLOAD_BYTES + (1 << 20),
            timeout: Duration::from_secs(5),
            retry: Duration::from_millis(200),
        }
    }

    pub(super) fn check(&self) -> io::Result<()> {
        let problem = if self.node == 0 {
            "0 is not a valid node ID; IDs start at 1"
        } else if self.info.len() > MAX_INFO_BYTES {
            "`info` has more than 1,024 bytes; shorten it"
        } else if self.tls.as_ref().is_some_and(|tls| !tls.is_for(self.node)) {
            "the certificate is not for this node; use one for the DNS name node-N, where N is its ID"
        } else if self.timeout.min(self.retry) < Duration::from_millis(1) {
            "`timeout` and `retry` must be at least a millisecond"
        } else if !(1..=1 << 31).contains(&self.max_pending_bytes) {
            "`max_pending_bytes` must be between 1 byte and 2 GiB"
        } else {
            return Ok(());
        };
        Err(io::Error::new(io::ErrorKind::InvalidInput, problem))
    }
}
