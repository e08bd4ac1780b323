//! The first message in each direction: who is calling whom, or why the call is refused.
//!
//! The layout `magic | version u16 | length u16 | body` must stay the same in every version, so that
//! an old node can tell a new one why it does not understand it.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize, from_slice, to_vec};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::frame::invalid;
use super::stream::Stream;
use crate::types::NodeId;

const MAGIC: [u8; 8] = *b"raftwire";
/// The version of everything that nodes send each other.
const VERSION: u16 = 2;
/// The size of the magic, the version and the length.
const HEADER_BYTES: usize = 12;
/// The first byte of a TLS alert.
const TLS_ALERT: u8 = 21;

/// What a node tells another about itself.
#[derive(Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Greeting {
    /// The sender. 0 means that the connection is refused, for the reason in `info`.
    pub(super) node: NodeId,
    /// The node that the sender expects to reach.
    pub(super) to: NodeId,
    pub(super) info: String,
}

impl Greeting {
    pub(super) async fn write(&self, to: &mut Box<dyn Stream>) -> io::Result<()> {
        let body = to_vec(self)?;
        let header = to_vec(&(MAGIC, VERSION, body.len() as u16))?;
        to.write_all(&[header, body].concat()).await?;
        to.flush().await
    }

    pub(super) async fn read(from: &mut Box<dyn Stream>) -> io::Result<Self> {
        let mut header = [0; HEADER_BYTES];
        let read = from.read_exact(&mut header).await;
        // An alert is shorter than a header, so look for one even if the read failed.
        if header[0] == TLS_ALERT {
            return Err(invalid("the other side speaks TLS, and this node has no certificate"));
        }
        read?;
        let (magic, version, length): ([u8; 8], u16, u16) = from_slice(&header)?;
        if magic != MAGIC {
            return Err(invalid("the other side is not a Raft node"));
        }
        if version != VERSION {
            return Err(invalid(
                "the two nodes use different protocol versions; upgrade the older one",
            ));
        }
        let mut body = vec![0; length.into()];
        from.read_exact(&mut body).await?;
        from_slice(&body)
    }
}
