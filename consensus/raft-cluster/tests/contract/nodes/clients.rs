//! Clients that keep proposing commands while a test changes the cluster.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use raft_cluster::Index;
use scopeguard::defer;

use crate::nodes::cluster::{Cluster, Handle};
use crate::nodes::recorder::Recorder;

/// A client tries the next node after this time.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(100);

struct Clients {
    nodes: Vec<Handle<Recorder>>,
    should_stop: AtomicBool,
    acknowledged: Mutex<Vec<(Index, Vec<u8>)>>,
}

/// Runs `scenario` concurrently with some clients, and checks that each of their acknowledged commands
/// was applied at its index. The scenario must leave a majority running.
pub(crate) fn with_clients(cluster: &mut Cluster, count: u8, scenario: impl FnOnce(&mut Cluster)) {
    let clients = &Clients {
        nodes: cluster.handles(),
        should_stop: AtomicBool::new(false),
        acknowledged: Mutex::default(),
    };
    thread::scope(|scope| {
        defer! { clients.should_stop.store(true, Ordering::SeqCst) }
        for id in 0..count {
            scope.spawn(move || clients.run(id));
        }
        scenario(cluster);
        cluster.events.wait_until("a client succeeded", || !clients.acknowledged.lock().is_empty());
    });

    for (index, command) in &*clients.acknowledged.lock() {
        assert_eq!(cluster.applied.command(*index).as_ref(), Some(command), "index {index}");
    }
}

impl Clients {
    fn run(&self, id: u8) {
        let mut number = 0_u32;
        while !self.should_stop.load(Ordering::SeqCst) {
            number += 1;
            self.try_each_node([&[id][..], &number.to_le_bytes()].concat());
            thread::yield_now();
        }
    }

    fn try_each_node(&self, command: Vec<u8>) {
        for node in &self.nodes {
            let Some(pending) = node.with(|node| node.submit(command.clone())) else { continue };
            if let Ok(Ok(index)) = pending.wait_timeout(REQUEST_TIMEOUT) {
                self.acknowledged.lock().push((index, command));
                return;
            }
        }
    }
}
