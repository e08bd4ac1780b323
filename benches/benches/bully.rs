//! Compares Bully's variants, from the crash of the leader until all nodes follow its successor.

mod election;

use std::future::ready;
use std::time::Duration;

use benches::{Group, Run};
use bully::{Config, Message, Token, channel, lock};
use futures_util::future::BoxFuture;

use crate::election::{NODES, Network, Node, in_real_time, without_waiting};

fn main() {
    let mut run = Run::start("bully", "election").for_slow_calls();
    run.group("uncontended", UNCONTENDED, uncontended);
    run.group("contended", CONTENDED, contended);
    run.finish();
}

const UNCONTENDED: &str =
    "Five nodes on one thread lose their leader, on a clock that skips all waiting.";

fn uncontended(group: &mut Group<'_>) {
    group.bench_function("channel", without_waiting::<channel::Node>);
    group.bench_function("lock", without_waiting::<lock::Node>);
}

const CONTENDED: &str =
    "Five nodes on all cores lose their leader, and notice after a timeout of 30 ms.";

fn contended(group: &mut Group<'_>) {
    group.bench_function("channel", in_real_time::<channel::Node>);
    group.bench_function("lock", in_real_time::<lock::Node>);
}

macro_rules! impl_node {
    ($variant:ident) => {
        impl Node for $variant::Node {
            fn launch(id: u64, election_timeout: Duration, network: Network<Self>) -> Self {
                let cluster = (1..=NODES).collect();
                let heartbeat_interval = election_timeout / 3;
                let config = Config { id, cluster, heartbeat_interval, election_timeout };
                let send = move |message: Message| {
                    if let Some(peer) = network.read().get(&message.to) {
                        peer.receive(message);
                    }
                };
                Self::start(config, 0, |_epoch| ready(()), send)
            }

            fn follows(&self, leader: u64) -> BoxFuture<'static, u64> {
                let mut view = self.leader();
                Box::pin(async move {
                    let is_leader =
                        |token: &Option<Token>| token.is_some_and(|token| token.id == leader);
                    let token = *view.wait_for(is_leader).await.expect("the node is running");
                    token.expect("there is a leader").epoch
                })
            }
        }
    };
}

impl_node!(channel);
impl_node!(lock);
