//! The simulation and the model check that the tests of `bully` and `ring` share.
//!
//! A recipe's tests implement [`Election`] for a wrapper around its `State`, and pass that type to
//! the [`scenarios`] and to the [`model_check`]. Tests that concern only one algorithm stay in its
//! recipe, and can use the [`simulation`] directly. The real nodes are tested by [`nodes`]
//! and [`variants`].

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use simnet::NodeId;

pub mod model_check;
pub mod nodes;
pub mod scenarios;
pub mod simulation;
pub mod variants;

/// The election state of one node, without a clock, disk or network.
///
/// The methods are those of a recipe's `State`, which documents them in full.
pub trait Election: Clone + Debug + Eq + Hash + Send + Sync + 'static {
    /// A message from one node to another.
    type Message: Copy + Debug + Ord + Hash + Send + Sync;
    /// A fencing token, which consists of an epoch and the leader's id.
    type Token: Copy + Debug + Ord + Hash + Send + Sync;

    /// Five nodes are guaranteed a leader within this many message delays after the last fault.
    const RECOVERY_DELAYS: u32;
    /// In the simulation, a leader is guaranteed within this time after the last fault.
    const RECOVERY_TIME: Duration = simulation::MAX_DELAY.saturating_mul(Self::RECOVERY_DELAYS);

    /// Creates node `id` of `cluster`, with timeouts for messages that take at most `max_delay`.
    fn new(id: NodeId, cluster: &[NodeId], max_delay: Duration, saved_epoch: u64) -> Self;

    /// Handles the deadline if it has passed.
    fn tick(&mut self, now: Duration);

    /// Handles a message from another node.
    fn receive(&mut self, now: Duration, message: Self::Message);

    /// Reports that this node's token was rejected in favor of `seen`.
    fn token_rejected(&mut self, now: Duration, seen: Self::Token);

    /// Reports that an epoch is on disk.
    fn epoch_saved(&mut self, now: Duration, epoch: u64);

    /// Returns the time at which `tick` should be called next.
    fn deadline(&self) -> Duration;

    /// Returns an epoch that must be written to disk, if there is a new one.
    fn take_epoch_to_save(&mut self) -> Option<u64>;

    /// Returns the messages that are waiting to be sent, each with its recipient.
    fn take_messages(&mut self) -> impl Iterator<Item = (NodeId, Self::Message)>;

    /// Returns the token of the leader, if this node knows one.
    fn leader(&self) -> Option<Self::Token>;

    /// Returns the epoch in which the sender of `message` says that it leads, if it says so.
    fn announced_epoch(message: Self::Message) -> Option<u64>;

    /// Creates the token of node `id` in `epoch`.
    fn token(epoch: u64, id: NodeId) -> Self::Token;

    /// Returns the epoch in a token.
    fn epoch_of(token: Self::Token) -> u64;

    /// Returns the leader's id in a token.
    fn id_of(token: Self::Token) -> NodeId;
}
