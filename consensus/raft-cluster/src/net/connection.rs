//! What both ends of a connection do after the greetings: check each other, and exchange frames.
//!
//! Each side sends an introduction, compares the one that it receives with its own data folder, and
//! sends its verdict. See `identity.rs` for the comparison.

use std::io;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use super::frame::{self, Frame, invalid};
use super::greeting::Greeting;
use super::stream::Stream;
use super::wire::Wire;
use crate::identity::{Identity, Rejection};
use crate::types::NodeId;

/// A connection on which both sides have accepted each other.
pub(super) struct Connection {
    pub(super) peer: NodeId,
    stream: Box<dyn Stream>,
    /// The random token that the peer chose when it started.
    run_token: u64,
}

impl Connection {
    /// Checks that both nodes are members of one cluster, and that neither has lost data. Stops this
    /// node if it has.
    pub(super) async fn establish(
        wire: &Wire,
        greeting: Greeting,
        mut stream: Box<dyn Stream>,
    ) -> io::Result<Self> {
        let peer = greeting.node;
        let own = wire.identity.introduction(peer, wire.local()?.is_voter(peer));
        let theirs = exchange(&mut stream, own.clone()).await?;

        let own_verdict = match wire.identity.check(peer, &own, &theirs) {
            Ok(mark) => Ok(mark),
            Err(Rejection::Stranger(reason)) => Err(reason),
            Err(Rejection::DataLost(reason)) => {
                wire.local()?.refused(reason.clone());
                Err(reason)
            }
        };
        let their_verdict = exchange(&mut stream, own_verdict.clone()).await?;
        own_verdict.map_err(invalid)?;
        let mark = their_verdict.map_err(invalid)?;

        // The peer's mark must be durable before this node relies on anything that the peer says.
        wire.identity.meet(peer, mark);
        let identity = Arc::clone(&wire.identity);
        spawn_blocking(move || identity.save()).await??;
        wire.infos.lock().insert(peer, greeting.info);
        Ok(Self { peer, stream, run_token: mark.token })
    }

    /// Writes `outgoing` and passes incoming frames to `handle`, until the connection closes.
    pub(super) async fn exchange_frames(
        self,
        identity: &Identity,
        outgoing: mpsc::Receiver<Vec<u8>>,
        handle: impl Fn(Frame) -> io::Result<()>,
    ) -> io::Result<()> {
        let Self { peer, stream, run_token } = self;
        let handle = |frame| match frame {
            Frame::KeepAlive => Ok(()),
            Frame::Progress(progress) => {
                identity.note_progress(peer, run_token, progress);
                Ok(())
            }
            other => handle(other),
        };
        let (reader, writer) = tokio::io::split(stream);
        tokio::select! {
            ended = frame::read(reader, handle) => ended,
            ended = frame::write(writer, outgoing, || identity.progress()) => ended,
        }
    }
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
