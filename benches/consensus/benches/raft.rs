//! Compares both variants with raft-rs. Each runs three nodes in one process, with logs in memory.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use benches::{Contender, Scenario, race, settings};
use criterion::{Criterion, criterion_group, criterion_main};

#[path = "../peers/raft_rs.rs"]
mod raft_rs;

type Command = [u8; 64];

/// Starts three nodes that run until the process exits, and returns a closure that commits one
/// command. This is a macro because the variants share no trait.
macro_rules! start_cluster {
    ($variant:ident) => {{
        use raft::$variant::Node;

        let nodes = Arc::new([const { OnceLock::<Node<Command, ()>>::new() }; 3]);
        for id in 0..3 {
            let peers = Arc::clone(&nodes);
            let send = move |message: raft::Message<Command>| {
                if let Some(peer) = peers[message.to as usize].get() {
                    peer.receive(message);
                }
            };
            let node = Node::start(id, &[0, 1, 2], Vec::new(), drop, send, drop);
            nodes[id as usize].set(node).unwrap();
        }

        let likely_leader = AtomicUsize::new(0);
        move || loop {
            let id = likely_leader.load(Relaxed);
            let result = nodes[id].wait().propose([7; 64], Duration::from_secs(1));
            if result.is_ok() {
                return;
            }
            likely_leader.store((id + 1) % 3, Relaxed);
        }
    }};
}

/// Measures `count` threads that each commit one command after another.
fn clients(count: usize, commit: impl Fn() + Sync) -> impl Fn(u64) -> Duration {
    move |commands| {
        let client = |stop: &AtomicBool| {
            let mut committed = 0;
            while !stop.load(Relaxed) {
                commit();
                committed += 1;
            }
            committed
        };
        race(count, Duration::from_millis(100), client).time_of(commands)
    }
}

/// `raft/agree` by clients: each client proposes a command and waits until it is applied.
fn agree(criterion: &mut Criterion) {
    let channel = start_cluster!(channel);
    let lock = start_cluster!(lock);
    let propose_to_raft_rs = raft_rs::start(|_| |_: &[u8]| ());

    let mut scenario = Scenario::new(criterion, "raft/agree");
    for count in [1, 64] {
        let contenders = vec![
            Contender::new("channel", clients(count, &channel)),
            Contender::new("lock", clients(count, &lock)),
            Contender::new("raft_rs", clients(count, || propose_to_raft_rs().recv().unwrap())),
        ];
        scenario.compare(count, contenders);
    }
}

criterion_group! { name = benches; config = settings(); targets = agree }
criterion_main!(benches);
