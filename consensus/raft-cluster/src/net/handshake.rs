//! After the greetings, two services check that neither has lost data since they last met.
//!
//! Both sides do the same. Each sends what it remembers of the other, compares what it receives
//! with its own data folder, and sends the result. See `identity.rs` for the comparison.

use std::io;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use tokio::io::AsyncWriteExt as _;
use tokio::task::spawn_blocking;

use super::frame::{self, invalid};
use super::greeting::Greeting;
use super::stream::Stream;
use crate::identity::{Identity, Mark};

/// The version of everything that services send each other in addition to Raft's own messages.
const VERSION: u16 = 1;

/// Checks that neither side has lost data. Saves the peer's current mark in this node's identity
/// file, and returns it.
pub(super) async fn verify(
    identity: &Arc<Identity>,
    peer: &Greeting,
    stream: &mut Box<dyn Stream>,
) -> io::Result<Mark> {
    if exchange(stream, VERSION).await? != VERSION {
        return Err(invalid("the services use different protocol versions; upgrade the older one"));
    }
    let remembered = exchange(stream, identity.mark_of(peer.node)).await?;
    let own = identity.check(peer.node, remembered);
    let theirs = exchange(stream, own.clone()).await?;
    own.map_err(invalid)?;
    let mark = theirs.map_err(invalid)?;

    identity.meet(peer.cluster, peer.node, mark);
    let identity = Arc::clone(identity);
    spawn_blocking(move || identity.save()).await??;
    Ok(mark)
}

/// Sends a value, and receives the peer's value of the same type.
async fn exchange<T>(stream: &mut Box<dyn Stream>, own: T) -> io::Result<T>
where
    T: BorshSerialize + BorshDeserialize,
{
    stream.write_all(&frame::encode(&own)).await?;
    stream.flush().await?;
    frame::read_one(stream).await
}
