//! Measures an election in which no timeout fires, so that only the handling of messages counts.
//! `bully.rs` compares the ring with Bully.

use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use ring::{Core, Token};
use tokio::runtime::Builder;
use tokio::time::timeout;

/// This is so long that no node sends a heartbeat or skips its successor during a measurement.
const MAX_DELAY: Duration = Duration::from_hours(1);
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) fn run(criterion: &mut Criterion) {
    elect(criterion);
}

/// Makes the leader run for one new token after another. This is a macro because the variants share
/// no trait.
macro_rules! elections {
    ($variant:ident, $size:expr) => {
        |elections| {
            use ring::$variant::Node;

            // With a second thread, much of the time would go into waking it.
            let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
            let _context = runtime.enter();

            let network = Arc::new(OnceLock::<Vec<Node>>::new());
            let mut nodes = Vec::new();
            for id in 0..$size {
                let peers = Arc::clone(&network);
                let send = move |to, message| peers.wait()[to as usize].receive(id, message);
                nodes.push(Node::start(Core::new(id, 0..$size, MAX_DELAY, 0), send, |_| ready(())));
            }
            network.set(nodes).expect("the network is set only once");

            let measure = async move {
                let nodes = network.wait();
                let [.., predecessor, leader] = &nodes[..] else { panic!("too few nodes") };
                let token = |epoch| Some(Token { epoch, id: $size - 1 });
                // The leader's predecessor is the last node to hear the result.
                let mut result = predecessor.leader();
                result.wait_for(|known| *known == token(1)).await.expect("the node is running");

                let start = Instant::now();
                for epoch in 1..=elections {
                    leader.token_rejected(Token { epoch, id: $size });
                    let elected = result.wait_for(|known| *known == token(epoch + 1));
                    elected.await.expect("the node is running");
                }
                let elapsed = start.elapsed();

                for node in nodes {
                    assert_eq!(*node.leader().borrow(), token(elections + 1));
                }
                elapsed
            };
            let task = timeout(TIMEOUT, runtime.spawn(measure));
            runtime.block_on(task).expect("every election ends").expect("the checks pass")
        }
    };
}

/// `ring/elect` by nodes: the leader's token is rejected, and it wins a new one, which takes one
/// lap of the ring for the election and one to announce the result.
fn elect(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "ring/elect");
    for size in [3, 27] {
        let channel = Contender::new("channel", elections!(channel, size));
        let lock = Contender::new("lock", elections!(lock, size));
        scenario.compare(size as usize, vec![channel, lock]);
    }
}
