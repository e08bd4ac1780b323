//! Tests of a running `Node`: failover, saving epochs, overload and stopping.
//!
//! Bully and Ring share these tests, whose code is in `tools/testing/election-tests`.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use election_tests::nodes;
use election_tests::simulation::MAX_DELAY;
use election_tests::variants::{self, Variant};
use ring::{Body, Claim, Message, NodeId, Token};
use tokio::sync::watch;

use super::{INBOX_CAPACITY, variant::Node};
use crate::adapter::{Ring, config};

/// A claim that loses to that of node 2, which therefore only acknowledges it.
const LOSING_CLAIM: Message = Message {
    from: 1,
    to: 2,
    body: Body::Claim(Claim { token: Token { epoch: 1, id: 1 }, elected: false, sequence: 1 }),
};

impl Variant<Ring> for Node {
    fn start<S: Future<Output = ()> + Send + 'static>(
        id: NodeId,
        cluster: &[NodeId],
        saved: u64,
        save: impl FnMut(u64) -> S + Send + 'static,
        send: impl FnMut(Message) + Send + 'static,
    ) -> Self {
        Node::start(config(id, cluster, MAX_DELAY), saved, save, send)
    }

    fn receive(&self, message: Message) {
        self.receive(message);
    }

    fn token_rejected(&self, seen: Token) {
        self.token_rejected(seen);
    }

    fn leader(&self) -> watch::Receiver<Option<Token>> {
        self.leader()
    }
}

#[test]
fn nodes_follow_their_model_and_elect_the_highest_after_random_faults() {
    variants::run::<Ring, Node>(INBOX_CAPACITY);
}

#[tokio::test(start_paused = true)]
async fn a_node_leads_only_once_its_epoch_is_saved() {
    nodes::a_node_leads_only_once_its_epoch_is_saved::<Ring, Node>().await;
}

#[tokio::test(start_paused = true)]
async fn a_flooded_node_keeps_its_deadlines_and_yields_to_other_tasks() {
    nodes::a_flooded_node_keeps_its_deadlines_and_yields_to_other_tasks::<Ring, Node>(LOSING_CLAIM)
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_dropped_node_reports_no_leader_and_drops_its_callbacks() {
    nodes::a_dropped_node_reports_no_leader_and_drops_its_callbacks::<Ring, Node>().await;
}

#[tokio::test(start_paused = true)]
async fn a_stalled_node_drops_messages_instead_of_queueing_them_all() {
    nodes::a_stalled_node_drops_messages_instead_of_queueing_them_all::<Ring, Node>(LOSING_CLAIM)
        .await;
}
