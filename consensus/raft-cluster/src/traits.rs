//! What a node needs from its user: a state machine, a disk and a network.

use std::fmt;
use std::io;

use crate::message::{Reply, Request};
use crate::snapshot::Snapshot;
use crate::stored::Save;
use crate::types::{Index, NodeId, Position};

/// The replicated state machine. Every node applies the same commands to it in the same order.
pub trait Machine: Send + 'static {
    /// The result of a command, which goes to the caller that proposed it.
    type Answer: Send + 'static;

    /// Applies a committed command. One thread calls this for each command, in order.
    ///
    /// It must be deterministic: no clock, no random numbers, and no iteration over a `HashMap`. It
    /// must also accept any bytes. A panic stops the node, and every other node applies the same
    /// command, so return an error as the answer instead.
    fn apply(&mut self, index: Index, command: &[u8]) -> Self::Answer;

    /// Called after each batch of entries, and after a restore, with the last entry that has been
    /// applied. That entry need not be a command. The entries of a batch all have the same term.
    /// Batches differ between nodes, so this must not change the replicated state.
    fn applied_through(&mut self, _last: Position) {}

    /// Serializes the whole state.
    fn snapshot(&self) -> Vec<u8>;

    /// Captures the current state, and returns a function that serializes it on another thread.
    ///
    /// By default this calls [`snapshot`](Self::snapshot), and commands wait for it. If your state is
    /// large, capture a cheap clone here instead, such as that of a persistent map.
    fn freeze(&self) -> Frozen {
        let snapshot = self.snapshot();
        Box::new(|| snapshot)
    }

    /// Replaces the whole state with a snapshot.
    fn restore(&mut self, snapshot: &[u8]);
}

/// A function that serializes the state that [`Machine::freeze`] has captured.
pub type Frozen = Box<dyn FnOnce() -> Vec<u8> + Send>;

/// A node's durable storage. Only one thread calls it.
pub trait Disk: Send + 'static {
    /// Writes a save, and returns once it is durable.
    ///
    /// # Errors
    ///
    /// If it may not be durable. This stops the node, because the disk's contents are then unknown.
    fn write(&mut self, save: &Save) -> io::Result<()>;

    /// Writes the next piece of a snapshot ahead of the save that will contain it, and returns
    /// whether the disk is ready for that save. Other saves are written between the pieces, so that
    /// they do not wait for all of a large snapshot.
    ///
    /// # Errors
    ///
    /// The same as for [`write`](Self::write).
    fn prepare(&mut self, _: &Snapshot) -> io::Result<bool> {
        Ok(true)
    }
}

/// Carries requests to the other nodes.
pub trait Network: Send + Sync + 'static {
    /// Sends a request, and passes its reply to `answer`. If either is lost, it drops `answer`.
    ///
    /// It must not block, because any thread that calls the node may end up calling this.
    fn ask(&self, to: NodeId, request: Request, answer: Answerer);
}

/// Receives the reply to one request. Dropping it reports that there will be none.
pub struct Answerer(Option<Box<dyn FnOnce(Option<Reply>) + Send>>);

impl Answerer {
    /// Wraps a callback, which is called exactly once: with the reply, or with `None`.
    pub fn new(callback: impl FnOnce(Option<Reply>) + Send + 'static) -> Self {
        Self(Some(Box::new(callback)))
    }

    /// Delivers the reply.
    pub fn answer(mut self, reply: Reply) {
        if let Some(callback) = self.0.take() {
            callback(Some(reply));
        }
    }
}

impl Drop for Answerer {
    fn drop(&mut self) {
        if let Some(callback) = self.0.take() {
            callback(None);
        }
    }
}

impl fmt::Debug for Answerer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answerer").finish_non_exhaustive()
    }
}
