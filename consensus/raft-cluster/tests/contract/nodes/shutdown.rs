//! A node can be stopped at any moment, and then leaves no thread or caller blocked.

use std::cell::Cell;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use raft_cluster::{
    Answerer, Change, Config, Error, Index, Machine, Network, Node, Pending, Stored,
};

use crate::nodes::cluster::{Cluster, Outcome};
use crate::nodes::disk::MemoryDisk;
use crate::nodes::events::TIMEOUT;
use crate::nodes::network::NoNetwork;
use crate::nodes::recorder::Recorder;

/// Runs `action` on another thread, and fails the test if it hangs.
pub(crate) fn assert_finishes(action: impl FnOnce() + Send + 'static) {
    let (sender, finished) = mpsc::sync_channel(1);
    let thread = thread::spawn(move || {
        action();
        let _ = sender.send(());
    });
    match finished.recv_timeout(TIMEOUT) {
        Err(mpsc::RecvTimeoutError::Timeout) => panic!("it hangs"),
        Ok(()) | Err(mpsc::RecvTimeoutError::Disconnected) => thread.join().unwrap(),
    }
}

/// Checks that every method reports that the node has stopped.
pub(crate) fn assert_stopped(node: &Node<Recorder>) {
    assert_eq!(node.submit(vec![9]).outcome(), Err(Error::Stopped));
    assert_eq!(node.read(Recorder::last), Err(Error::Stopped));
    assert_eq!(node.change(Change::Voter(2)), Err(Error::Stopped));
    assert_eq!(node.transfer(2), Err(Error::Stopped));
    assert_eq!(node.status(), None);
}

#[test]
fn a_node_starts_and_stops_at_any_moment() {
    for moment in 0..25 {
        assert_finishes(move || {
            let cluster = Cluster::new(3);
            // Submit a command after every event, and then drop the cluster.
            cluster.events.poll(Duration::from_millis(moment * 4), || {
                for node in cluster.nodes() {
                    drop(node.submit(vec![1]));
                }
                None::<()>
            });
        });
    }
}

#[test]
fn dropping_a_node_joins_its_threads() {
    let disk = MemoryDisk::default();
    let gate = Arc::default();
    let network = Arc::new(NoNetwork);
    let machine = Recorder::new(1, &Arc::default(), &gate);
    let config = Config::new(1, 1..=3).unwrap();
    let node =
        Node::start(config, Stored::default(), machine, disk.open(), network.clone()).unwrap();
    assert!(Arc::strong_count(&disk.stored) > 1 && Arc::strong_count(&gate) > 1);
    drop(node);
    assert_eq!(Arc::strong_count(&disk.stored), 1);
    assert_eq!(Arc::strong_count(&gate), 1);
    assert_eq!(Arc::strong_count(&network), 1);
}

#[test]
fn close_wakes_all_callers_although_a_write_is_blocked() {
    let cluster = Cluster::new(1);
    cluster.commit([1], 1);
    let node = Arc::clone(cluster.node(1));
    let disk = &cluster.disks[&1].gate;
    disk.close();
    let pending = node.submit(vec![2]);
    cluster.events.wait_until("the disk was blocked", || disk.has_waiter());
    let late = node.submit(vec![3]);
    node.close();
    assert_eq!(pending.outcome(), Err(Error::Unknown));
    assert_eq!(late.outcome(), Err(Error::Unknown));
    assert_finishes(move || assert_stopped(&node));
    assert!(disk.has_waiter(), "the write is still blocked");
    disk.open();
}

#[test]
fn close_wakes_the_callers_that_wait_for_the_state_machine() {
    let cluster = Cluster::new(1);
    cluster.commit([1], 1);
    let node = Arc::clone(cluster.node(1));
    let machine = &cluster.machine_gates[&1];
    machine.close();
    let in_progress = node.submit(vec![2]);
    cluster.events.wait_until("the machine was blocked", || machine.has_waiter());
    let queued = node.submit(vec![3]);
    let reader = Arc::clone(&node);
    let read = thread::spawn(move || reader.read(Recorder::last));
    node.close();
    assert_eq!(queued.outcome(), Err(Error::Unknown));
    assert!(read.join().unwrap().is_err());
    machine.open();
    assert!(matches!(in_progress.outcome(), Ok(_) | Err(Error::Unknown)));
}

#[test]
fn stopping_does_not_wait_for_a_timer() {
    assert_finishes(|| {
        for _ in 0..200 {
            let mut config = Config::new(1, 1..=3).unwrap();
            config.heartbeat = Duration::from_hours(1);
            config.election = Duration::from_hours(2);
            let machine = Recorder::new(1, &Arc::default(), &Arc::default());
            let disk = MemoryDisk::default().open();
            drop(
                Node::start(config, Stored::default(), machine, disk, Arc::new(NoNetwork)).unwrap(),
            );
        }
    });
}

#[test]
fn dropping_a_pending_command_does_not_cancel_it() {
    let cluster = Cluster::stable(3);
    let leader = cluster.leader();
    drop(cluster.node(leader).submit(vec![1]));
    cluster.events.wait_until("3 nodes applied it", || cluster.applied.nodes_with(&[1]) == 3);
}

#[test]
fn wait_timeout_accepts_the_maximum_duration() {
    let cluster = Cluster::new(1);
    cluster.commit([1], 1);
    let pending = cluster.node(1).submit(vec![2]);
    assert!(matches!(pending.wait_timeout(Duration::MAX), Ok(Ok(_))));
}

/// A state machine that is `Send` but not `Sync`.
struct NotSync(Cell<u64>);

impl Machine for NotSync {
    type Answer = Cell<u64>;

    fn apply(&mut self, _: Index, _: &[u8]) -> Cell<u64> {
        self.0.clone()
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

#[test]
fn the_public_types_can_be_sent_between_threads() {
    fn assert_send_sync<T: Send + Sync>() {}
    fn assert_send<T: Send>() {}
    assert_send_sync::<Node<NotSync>>();
    assert_send::<Pending<Cell<u8>>>();
    assert_send_sync::<Arc<dyn Network>>();
    assert_send::<Answerer>();
}
