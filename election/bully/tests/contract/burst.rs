//! A test of how the channel variant drains its inbox.

use bully::channel::Node;
use bully::{Body, Message};
use election_tests::simulation::MAX_DELAY;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::adapter::config;

/// The algorithm ignores messages while 1,000 of its own have not been sent.
#[tokio::test(start_paused = true)]
async fn a_burst_with_more_answers_than_the_outbox_holds_is_answered_in_full() {
    let cluster: Vec<_> = (1..=1_500).collect();
    let (network, mut sent) = mpsc::channel(10_000);
    let send = move |message: Message| network.try_send(message).unwrap();
    let node = Node::start(config(1_499, &cluster, MAX_DELAY), 0, |_| async {}, send);

    for from in 1..1_499 {
        node.receive(Message { from, to: 1_499, body: Body::Election });
    }
    let mut answers = 0;
    while let Ok(Some(message)) = timeout(MAX_DELAY / 2, sent.recv()).await {
        answers += usize::from(message.body == Body::Ok);
    }
    assert_eq!(answers, 1_498);
}
