//! The [`Stream`] trait, which lets the same code use a plain TCP connection or a TLS connection.

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::types::NodeId;

/// A connection to another node, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {
    /// Returns whether the other side is allowed to identify itself as the given node.
    fn may_be(&self, _: NodeId) -> bool {
        true
    }
}

impl Stream for TcpStream {}
