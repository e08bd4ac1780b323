//! Links with latency and limited bandwidth. Sending too much on such a link delays everything after
//! it, including heartbeats (head-of-line blocking).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use raft_cluster::message::Request;
use raft_cluster::{Config, NodeId, Snapshot, Term};

use crate::cluster::{Cluster, Message};
use crate::test_node::{command, ms};

/// The size of a message without its entries or its piece of a snapshot.
const HEADER_BYTES: u64 = 100;
/// Bandwidths are given in bytes per second.
const MEGABYTE: u32 = 1_000_000;

/// Each late answer used to put one more message in flight, whose answer was then late too.
#[test]
fn traffic_returns_to_normal_after_a_stall() {
    let mut slow = SlowCluster::new(100 * MEGABYTE, ms(5), |_| {});
    slow.run_with_writes(ms(1000), 1000);
    let before = slow.run_with_writes(ms(1000), 1000);
    slow.stalled_until = slow.cluster.now + ms(500);
    slow.run_with_writes(ms(2000), 1000);
    let after = slow.run_with_writes(ms(1000), 1000);
    assert!(after * 10 <= before * 11, "{after} bytes per second, up from {before}");
}

/// Sends 6 MB at 1 MB/s, with the default timeouts, which are meant for a local network.
#[test]
fn a_large_snapshot_crosses_a_slow_link_without_causing_an_election() {
    let mut slow = SlowCluster::new(MEGABYTE, ms(5), |config| config.snapshot_after = 100_000);
    slow.snapshot_bytes = 6_000_000;
    slow.cluster.isolate(3);
    slow.run_with_writes(ms(1000), 500);
    slow.cluster.heal();

    let term = slow.term();
    let sent_before = slow.bytes_sent;
    let deadline = slow.cluster.now + ms(7800);
    while slow.cluster.nodes[&3].applied < slow.cluster.nodes[&1].applied {
        slow.step();
        assert!(slow.cluster.now < deadline, "the transfer took 30% longer than necessary");
    }
    assert_eq!(slow.term(), term);
    let sent = slow.bytes_sent - sent_before;
    assert!(sent < 6_600_000, "{sent} bytes were sent");
}

/// The leader used to compact the entries after the snapshot in flight, so that the peer always
/// needed yet another snapshot.
#[test]
fn a_peer_that_needs_a_snapshot_catches_up_while_writes_continue() {
    let mut slow = SlowCluster::new(3 * MEGABYTE, ms(1), |config| config.snapshot_after = 500_000);
    slow.snapshot_bytes = 6_000_000;
    slow.cluster.isolate(3);
    slow.run_with_writes(ms(1000), 1000);
    slow.cluster.heal();
    slow.run_with_writes(ms(8000), 1000);

    let lag = slow.cluster.core(1).commit() - slow.cluster.core(3).commit();
    assert!(lag < 100, "the peer is {lag} entries behind");
}

/// Heartbeats do not need the disk, so the followers would never start an election by themselves.
#[test]
fn a_leader_whose_disk_hangs_steps_down() {
    let mut slow = SlowCluster::new(100 * MEGABYTE, ms(1), |_| {});
    slow.run_with_writes(ms(100), 100);
    slow.hung_disk = Some(1);
    slow.cluster.core(1).propose(command("never written")).unwrap();

    let deadline = slow.cluster.now + ms(3000);
    while !slow.cluster.leaders().iter().any(|&leader| leader != 1) {
        slow.step();
        assert!(slow.cluster.now < deadline, "no other node was elected");
    }
}

/// With the default timeouts, these nodes would keep deposing each other.
#[test]
fn distant_nodes_keep_their_leader_with_longer_timeouts() {
    let mut slow = SlowCluster::new(100 * MEGABYTE, ms(100), |config| {
        config.election = ms(500);
        config.heartbeat = ms(125);
    });
    let term = slow.term();
    slow.run_with_writes(ms(10_000), 100);
    assert_eq!(slow.term(), term);
}

/// Three nodes, of which node 1 is elected first.
struct SlowCluster {
    cluster: Cluster,
    /// The messages in flight, by sender and receiver.
    links: BTreeMap<(NodeId, NodeId), VecDeque<InFlight>>,
    time_per_byte: Duration,
    latency: Duration,
    /// The total size of the entries and snapshots that have been sent.
    bytes_sent: u64,
    snapshot_bytes: usize,
    /// Messages to node 3 are held back until this time.
    stalled_until: Duration,
    /// The node whose disk no longer completes writes.
    hung_disk: Option<NodeId>,
}

struct InFlight {
    arrival: Duration,
    message: Message,
}

impl SlowCluster {
    fn new(bytes_per_second: u32, latency: Duration, configure: impl Fn(&mut Config)) -> Self {
        let mut cluster = Cluster::with_config(3, configure);
        cluster.elect(1);
        Self {
            cluster,
            links: BTreeMap::new(),
            time_per_byte: Duration::from_secs(1) / bytes_per_second,
            latency,
            bytes_sent: 0,
            snapshot_bytes: 0,
            stalled_until: Duration::ZERO,
            hung_disk: None,
        }
    }

    fn term(&self) -> Term {
        self.cluster.nodes[&1].core.term()
    }

    /// Proposes one command per millisecond, and returns the number of bytes that were sent.
    fn run_with_writes(&mut self, duration: Duration, command_bytes: usize) -> u64 {
        let sent_before = self.bytes_sent;
        let end = self.cluster.now + duration;
        while self.cluster.now < end {
            self.cluster.core(1).propose(Arc::from(vec![0; command_bytes])).unwrap();
            self.step();
        }
        self.bytes_sent - sent_before
    }

    /// Simulates one millisecond.
    fn step(&mut self) {
        self.cluster.now += ms(1);
        let now = self.cluster.now;
        for (&id, node) in &mut self.cluster.nodes {
            node.core.tick(now);
            if self.hung_disk == Some(id) {
                let _never_completed = node.core.take_unsaved();
                continue;
            }
            node.flush(now);
            if let Some((last, members)) = node.core.snapshot_due(node.applied) {
                let bytes = vec![0; self.snapshot_bytes].into();
                node.core.compact(Snapshot { last, members, bytes });
            }
        }
        self.transmit();

        // A node responds to each message before it gets the next one.
        for message in self.take_arrived() {
            self.cluster.deliver(message);
            self.transmit();
        }
    }

    fn take_arrived(&mut self) -> Vec<Message> {
        let now = self.cluster.now;
        let mut arrived = Vec::new();
        for (&(_, to), link) in &mut self.links {
            if to == 3 && now < self.stalled_until {
                continue;
            }
            while let Some(first) = link.pop_front_if(|first| first.arrival <= now) {
                arrived.push(first.message);
            }
        }
        arrived
    }

    /// Puts the nodes' new messages on the links.
    fn transmit(&mut self) {
        let now = self.cluster.now;
        self.cluster.send_all();
        for message in self.cluster.in_flight.drain(..) {
            let (Message::Request { from, to, .. } | Message::Reply { from, to, .. }) = message;
            let size = payload_size(&message);
            self.bytes_sent += size;

            // The transmission starts when that of the previous message has ended.
            let link = self.links.entry((from, to)).or_default();
            let busy_until = link.back().map(|last| last.arrival.saturating_sub(self.latency));
            let start = now.max(busy_until.unwrap_or_default());
            let arrival = start + self.time_per_byte * (size + HEADER_BYTES) as u32 + self.latency;
            link.push_back(InFlight { arrival, message });
        }
    }
}

fn payload_size(message: &Message) -> u64 {
    let Message::Request { request, .. } = message else { return 0 };
    match request {
        Request::Append(append) => append.entries.iter().map(|entry| entry.size() as u64).sum(),
        Request::InstallSnapshot { piece, .. } => piece.bytes.len() as u64,
        Request::Vote(_) | Request::TimeoutNow { .. } => 0,
    }
}
