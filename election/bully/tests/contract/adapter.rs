//! Lets the simulation and the model check in `election-tests` drive this recipe's `State`.

use std::time::Duration;

use bully::{Body, Config, Message, NodeId, State, Token};
use election_tests::Election;

/// Returns the settings for a network whose messages take at most `max_delay`.
pub(crate) fn config(id: NodeId, cluster: &[NodeId], max_delay: Duration) -> Config {
    let cluster = cluster.to_vec();
    Config { id, cluster, heartbeat_interval: 2 * max_delay, election_timeout: 5 * max_delay }
}

/// Wraps `State`, because the orphan rule keeps a test from implementing `Election` for it directly.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Bully(State);

impl Election for Bully {
    type Message = Message;
    type Token = Token;

    /// With the timeouts of `config`, there is a leader within this many message delays after
    /// the last fault. That is less than the README guarantees for any timeouts.
    const RECOVERY_DELAYS: u32 = 22;

    fn new(id: NodeId, cluster: &[NodeId], max_delay: Duration, saved: u64) -> Self {
        Self(State::new(config(id, cluster, max_delay), saved))
    }

    fn tick(&mut self, now: Duration) {
        self.0.tick(now);
    }

    fn receive(&mut self, now: Duration, message: Message) {
        self.0.receive(now, message);
    }

    fn token_rejected(&mut self, now: Duration, seen: Token) {
        self.0.token_rejected(now, seen);
    }

    fn epoch_saved(&mut self, now: Duration, epoch: u64) {
        self.0.epoch_saved(now, epoch);
    }

    fn deadline(&self) -> Duration {
        self.0.deadline()
    }

    fn take_epoch_to_save(&mut self) -> Option<u64> {
        self.0.take_epoch_to_save()
    }

    fn take_messages(&mut self) -> impl Iterator<Item = (NodeId, Message)> {
        self.0.take_messages().into_iter().map(|message| (message.to, message))
    }

    fn leader(&self) -> Option<Token> {
        self.0.leader()
    }

    fn announced_epoch(message: Message) -> Option<u64> {
        let Body::Coordinator { epoch } = message.body else { return None };
        Some(epoch)
    }

    fn token(epoch: u64, id: NodeId) -> Token {
        Token { epoch, id }
    }

    fn epoch_of(token: Token) -> u64 {
        token.epoch
    }

    fn id_of(token: Token) -> NodeId {
        token.id
    }
}
