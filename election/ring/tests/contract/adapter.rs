//! Lets the simulation and the model check in `election-tests` drive this recipe's `Core`.

use std::time::Duration;

use election_tests::Election;
use ring::{Core, Message, NodeId, Token};

/// Wraps `Core`, because the orphan rule keeps a test from implementing `Election` for it directly.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Ring(Core);

impl Election for Ring {
    type Message = Message;
    type Token = Token;

    const RECOVERY_DELAYS: u32 = crate::RECOVERY_DELAYS;

    fn new(id: NodeId, ring: &[NodeId], max_delay: Duration, saved_epoch: u64) -> Self {
        Self(Core::new(id, ring.iter().copied(), max_delay, saved_epoch))
    }

    fn tick(&mut self, now: Duration) {
        self.0.tick(now);
    }

    fn receive(&mut self, now: Duration, from: NodeId, message: Message) {
        self.0.receive(now, from, message);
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
        self.0.take_messages().into_iter().map(|outgoing| (outgoing.to, outgoing.message))
    }

    fn leader(&self) -> Option<Token> {
        self.0.leader()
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
