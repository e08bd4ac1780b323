//! The interface between the simulator and the code under test.

use std::fmt;
use std::time::Duration;

/// Identifies a node.
pub type NodeId = u64;

/// The code of one node: a plain struct without threads, clock, network or disk.
///
/// It is passed the time on its node's clock, and puts messages and writes into an [`Outbox`].
pub trait Process: Sized {
    /// What nodes send to each other. It is printed in the trace.
    type Message: Clone + fmt::Display;
    /// One write to the disk. Use `Infallible` for a node without a disk.
    type Write: Clone + fmt::Display;
    /// The contents of the disk, which are all that survives a crash.
    type Disk: Clone + Default;

    /// Applies a write that has become durable to the contents of the disk.
    fn persist(disk: &mut Self::Disk, write: Self::Write);

    /// Handles one event.
    fn handle(&mut self, now: Duration, input: Input<Self::Message>, out: &mut Outbox<Self>);

    /// Returns the local time at which the node wants its next [`Input::Timer`].
    ///
    /// This is called after every input. Handling the timer must move or clear the deadline.
    fn deadline(&self) -> Option<Duration>;
}

/// An event that a node must handle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input<M> {
    /// The node was started or restarted.
    Start,
    /// A message has arrived.
    Message { from: NodeId, message: M },
    /// The node's [deadline](Process::deadline) has been reached.
    Timer,
    /// The write with this number is durable, and so are all earlier ones.
    Saved(u64),
}

/// Collects the messages and writes that a node produces while it handles one event.
pub struct Outbox<P: Process> {
    pub(crate) sends: Vec<(NodeId, P::Message)>,
    pub(crate) writes: Vec<P::Write>,
    /// The number of the last write since the node was started.
    pub(crate) last_write: u64,
}

impl<P: Process> Outbox<P> {
    /// Sends a message. This never blocks, and the sender is not told whether the message arrives.
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        self.sends.push((to, message));
    }

    /// Starts a write to the disk, and returns its number.
    ///
    /// A crash may lose the write until the node receives [`Input::Saved`] with that number.
    pub fn save(&mut self, write: P::Write) -> u64 {
        self.writes.push(write);
        self.last_write += 1;
        self.last_write
    }
}

impl<P: Process> fmt::Debug for Outbox<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").field("sends", &self.sends.len()).finish_non_exhaustive()
    }
}
