//! A running node whose state machine is slow to take a snapshot.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{io, thread};

use raft_cluster::{
    Answerer, Config, Disk, Frozen, Index, Machine, Network, Node, NodeId, Request, RoleName, Save,
    Stored,
};

const TIMEOUT: Duration = Duration::from_mins(1);

struct NoNetwork;

impl Network for NoNetwork {
    fn ask(&self, _: NodeId, _: Request, _: Answerer) {}
}

struct NoDisk;

impl Disk for NoDisk {
    fn write(&mut self, _: &Save) -> io::Result<()> {
        Ok(())
    }
}

/// Reports when it starts to serialize a snapshot, and then blocks until `resume` is closed.
struct SlowSnapshots {
    started: SyncSender<()>,
    resume: Arc<Mutex<Receiver<()>>>,
}

impl Machine for SlowSnapshots {
    type Answer = ();

    fn apply(&mut self, _: Index, _: &[u8]) {}

    fn snapshot(&self) -> Vec<u8> {
        self.freeze()()
    }

    fn freeze(&self) -> Frozen {
        let started = self.started.clone();
        let resume = Arc::clone(&self.resume);
        Box::new(move || {
            // Both calls fail once the test is over.
            let _ = started.send(());
            let _ = resume.lock().unwrap().recv();
            Vec::new()
        })
    }

    fn restore(&mut self, _: &[u8]) {}
}

fn wait_until_leader(node: &Node<SlowSnapshots>) {
    let deadline = Instant::now() + TIMEOUT;
    while node.status().unwrap().role != RoleName::Leader {
        assert!(Instant::now() < deadline, "the node was not elected");
        thread::yield_now();
    }
}

/// Proposes commands of 100 bytes, and waits for each to be applied.
fn propose_many(node: &Node<SlowSnapshots>, count: usize) {
    for _ in 0..count {
        let outcome = node.submit(vec![0; 100]).wait_timeout(TIMEOUT);
        outcome.expect("the snapshot blocks commands").unwrap();
    }
}

#[test]
fn commands_are_applied_while_a_snapshot_is_serialized() {
    let (started_sender, started) = sync_channel(9);
    let (resume, resume_receiver) = sync_channel(0);
    let machine =
        SlowSnapshots { started: started_sender, resume: Arc::new(Mutex::new(resume_receiver)) };
    let mut config = Config::new(1, [1]).unwrap();
    config.snapshot_after = 1000;
    let node =
        Node::start(config, Stored::default(), machine, NoDisk, Arc::new(NoNetwork)).unwrap();

    wait_until_leader(&node);

    propose_many(&node, 20);
    started.recv_timeout(TIMEOUT).expect("a snapshot is due");
    propose_many(&node, 50);
    assert!(started.try_recv().is_err(), "a second snapshot was started");
    drop(resume);
}
