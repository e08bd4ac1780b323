//! One test per guarantee of primary-replica replication.
//!
//! There are no threads. The tests deliver messages by hand, so they control what gets lost. A
//! failover is a call to `promote(epoch, nodes)` on the new primary, and `ack_count(position)` is
//! the number of replicas that have acknowledged the log up to that position, counting from 1.

use std::collections::{BTreeMap, VecDeque};

use replication::{Message, NoPrimary, Node, NodeId, NotPrimary, StaleEpoch};

struct Cluster {
    nodes: BTreeMap<NodeId, Node<&'static str>>,
}

struct Envelope {
    from: NodeId,
    to: NodeId,
    message: Message<&'static str>,
}

impl Cluster {
    /// Creates nodes 1 to 3, with node 1 as the primary of epoch 1.
    fn new() -> Self {
        let mut cluster = Self { nodes: (1..=3).map(|id| (id, Node::new(id))).collect() };
        cluster.node(1).promote(1, 1..=3).unwrap();
        cluster.deliver_all();
        cluster
    }

    fn node(&mut self, id: NodeId) -> &mut Node<&'static str> {
        self.nodes.get_mut(&id).unwrap()
    }

    fn commands(&self, id: NodeId) -> Vec<&'static str> {
        self.nodes[&id].log().iter().map(|entry| entry.command).collect()
    }

    fn deliver_all(&mut self) {
        self.deliver_except(&[]);
    }

    /// Delivers messages until there are none left, but loses those to and from `isolated` nodes.
    fn deliver_except(&mut self, isolated: &[NodeId]) {
        for _ in 0..100 {
            let sent = self.deliver_one_hop(isolated);
            if sent == 0 {
                return;
            }
        }
        panic!("the nodes never stop sending");
    }

    /// Delivers the waiting messages but not the replies to them. Returns how many were waiting.
    fn deliver_one_hop(&mut self, isolated: &[NodeId]) -> usize {
        let mut in_flight = Vec::new();
        for (from, node) in &mut self.nodes {
            for (to, message) in node.take_messages() {
                in_flight.push(Envelope { from: *from, to, message });
            }
        }

        let sent = in_flight.len();
        for Envelope { from, to, message } in in_flight {
            if !isolated.contains(&from) && !isolated.contains(&to) {
                self.node(to).receive(from, message);
            }
        }
        sent
    }

    fn lose_all_messages(&mut self) {
        self.deliver_one_hop(&[1, 2, 3]);
    }
}

#[test]
fn the_primary_counts_the_replicas_that_have_a_write() {
    let mut cluster = Cluster::new();
    let position = cluster.node(1).write("a").unwrap();
    assert_eq!(cluster.node(1).ack_count(position), 0);

    cluster.deliver_except(&[3]);
    assert_eq!(cluster.node(1).ack_count(position), 1);

    cluster.node(1).heartbeat();
    cluster.deliver_all();
    assert_eq!(cluster.node(1).ack_count(position), 2);
}

#[test]
fn the_primary_does_not_count_itself_as_a_replica() {
    let mut cluster = Cluster::new();
    cluster.node(1).add_replica(1).unwrap();

    let position = cluster.node(1).write("a").unwrap();
    cluster.deliver_except(&[2, 3]);
    assert_eq!(cluster.node(1).ack_count(position), 0);
}

#[test]
fn a_replica_rejects_writes_and_new_replicas() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.node(2).write("a"), Err(NotPrimary));
    assert_eq!(cluster.node(2).add_replica(4), Err(NotPrimary));
}

#[test]
fn any_node_forwards_a_write_to_the_primary() {
    let mut cluster = Cluster::new();
    for (id, command) in [(2, "a"), (3, "b"), (1, "c"), (2, "d")] {
        cluster.node(id).forward(command).unwrap();
        cluster.deliver_all();
    }
    for id in 1..=3 {
        assert_eq!(cluster.commands(id), ["a", "b", "c", "d"]);
    }
}

#[test]
fn forwarded_writes_are_applied_once_despite_duplicates_and_reordering() {
    let mut cluster = Cluster::new();
    cluster.node(2).forward("a").unwrap();
    cluster.node(2).forward("b").unwrap();
    let messages = cluster.node(2).take_messages();
    let [(_, forward_a), (_, forward_b)] = &messages[..] else { panic!("expected two messages") };

    for message in [forward_b, forward_a, forward_b, forward_a] {
        cluster.node(1).receive(2, message.clone());
    }
    assert_eq!(cluster.commands(1), ["b", "a"]);

    // In a new epoch the primary has forgotten which writes it has seen, so it must ignore all
    // writes that were forwarded in an earlier one.
    cluster.node(1).promote(2, 1..=3).unwrap();
    cluster.node(1).receive(2, forward_a.clone());
    assert_eq!(cluster.commands(1), ["b", "a"]);
}

#[test]
fn writes_are_forwarded_only_to_the_latest_primary() {
    assert_eq!(Node::new(1).forward("a"), Err(NoPrimary));

    let mut cluster = Cluster::new();
    cluster.node(2).promote(2, 1..=3).unwrap();
    cluster.deliver_except(&[1]);

    // Node 1 learns of the new epoch from a replica, which does not say who the primary is.
    cluster.node(1).heartbeat();
    cluster.deliver_except(&[2]);
    assert_eq!(cluster.node(1).forward("a"), Err(NoPrimary));

    cluster.node(3).forward("b").unwrap();
    cluster.deliver_except(&[1]);
    assert_eq!(cluster.commands(2), ["b"]);
}

#[test]
fn a_promotion_needs_a_new_epoch() {
    let mut cluster = Cluster::new();

    let result = cluster.node(2).promote(1, 1..=3);

    assert_eq!(result, Err(StaleEpoch));
    assert!(!cluster.node(2).is_primary());
}

/// Node 3 has a write from the old primary but misses the failover, so it lacks the client's write.
#[test]
fn progress_tells_a_client_which_replicas_have_its_write() {
    let mut cluster = Cluster::new();
    cluster.node(1).write("lost").unwrap();
    cluster.deliver_except(&[2]);

    cluster.node(2).promote(2, 1..=3).unwrap();
    cluster.node(2).write("a").unwrap();
    let after_write = cluster.node(2).progress();
    cluster.deliver_except(&[3]);

    assert!(cluster.node(1).progress() >= after_write);
    assert_eq!(cluster.commands(1), ["a"]);
    // Node 3's log is just as long, so the length alone would mislead the client.
    assert!(cluster.node(3).progress() < after_write);
    assert_eq!(cluster.commands(3), ["lost"]);
}

#[test]
fn a_replica_that_joins_late_receives_the_whole_log() {
    let mut cluster = Cluster::new();
    for command in ["a", "b", "c"] {
        cluster.node(1).write(command).unwrap();
    }
    cluster.deliver_all();
    assert_eq!(cluster.node(1).ack_count(3), 2);

    cluster.nodes.insert(4, Node::new(4));
    cluster.node(1).add_replica(4).unwrap();
    cluster.deliver_all();
    assert_eq!(cluster.commands(4), ["a", "b", "c"]);
    assert_eq!(cluster.node(1).ack_count(3), 3);
}

/// It should have taken a new ID, but that mistake must not flood the network with rejections.
#[test]
fn a_replica_that_restarts_with_its_old_id_catches_up() {
    let mut cluster = Cluster::new();
    cluster.node(1).write("a").unwrap();
    cluster.deliver_all();

    cluster.nodes.insert(2, Node::new(2));
    cluster.node(1).write("b").unwrap();
    cluster.deliver_all();
    assert_eq!(cluster.commands(2), ["a", "b"]);
}

#[test]
fn a_replica_accepts_nothing_from_an_old_primary() {
    let mut cluster = Cluster::new();
    cluster.node(2).promote(2, 1..=3).unwrap();
    cluster.deliver_except(&[1]);

    cluster.node(1).write("stale").unwrap();
    cluster.deliver_one_hop(&[]);
    assert!(cluster.commands(2).is_empty());
    assert!(cluster.commands(3).is_empty());
}

#[test]
fn an_old_primary_steps_down_and_loses_its_unreplicated_writes() {
    let mut cluster = Cluster::new();
    cluster.node(1).write("a").unwrap();
    cluster.deliver_all();
    cluster.node(1).write("lost").unwrap();
    cluster.deliver_except(&[1]);

    cluster.node(2).promote(2, 1..=3).unwrap();
    let position = cluster.node(2).write("b").unwrap();
    cluster.deliver_except(&[1]);

    // Node 1 has not heard of the failover when the partition heals.
    let stale_position = cluster.node(1).write("also lost").unwrap();
    cluster.node(1).heartbeat();
    cluster.deliver_all();
    assert!(!cluster.node(1).is_primary());
    assert_eq!(cluster.node(1).ack_count(stale_position), 0);

    cluster.node(2).heartbeat();
    cluster.deliver_all();
    for id in 1..=3 {
        assert_eq!(cluster.commands(id), ["a", "b"]);
    }
    assert_eq!(cluster.node(2).ack_count(position), 2);
}

#[test]
fn a_replica_discards_what_the_new_primary_lacks_even_before_the_next_write() {
    let mut cluster = Cluster::new();
    cluster.node(1).write("lost").unwrap();
    cluster.deliver_except(&[3]);
    assert_eq!(cluster.commands(2), ["lost"]);

    cluster.node(3).promote(2, 1..=3).unwrap();
    cluster.deliver_except(&[1]);
    assert!(cluster.commands(2).is_empty());
}

/// Nodes 1 and 2 each accept a write as the primary, and neither write is replicated. Node 1 is then
/// promoted again and replicates its older write, which the next failover must keep.
#[test]
fn an_acknowledged_write_outranks_a_later_one_that_was_never_replicated() {
    let mut cluster = Cluster::new();
    cluster.node(1).write("a").unwrap();
    cluster.lose_all_messages();

    cluster.node(2).promote(2, 1..=3).unwrap();
    cluster.node(2).write("b").unwrap();
    cluster.lose_all_messages();

    cluster.node(1).promote(3, 1..=3).unwrap();
    cluster.deliver_except(&[2]);
    assert_eq!(cluster.node(1).ack_count(1), 1, "node 3 has acknowledged `a`");

    // Comparing the epochs of the last entries would pick node 2, and lose `a`.
    assert!(cluster.node(3).progress() > cluster.node(2).progress());
}

#[test]
fn late_acknowledgements_change_nothing() {
    let mut primary = Node::new(1);
    primary.promote(1, 1..=2).unwrap();
    primary.write("a").unwrap();
    primary.write("b").unwrap();

    primary.receive(2, Message::Ack { epoch: 1, len: 2 });
    primary.receive(2, Message::Ack { epoch: 1, len: 1 });
    assert_eq!(primary.ack_count(2), 1);

    primary.promote(3, 1..=2).unwrap();
    primary.receive(2, Message::Ack { epoch: 1, len: 2 });
    assert_eq!(primary.ack_count(2), 0, "the replica may have followed another primary since");
}

#[test]
fn a_dead_replica_is_sent_only_heartbeats() {
    // Node 2 never replies.
    let mut primary = Node::new(1);
    primary.promote(1, 1..=2).unwrap();
    for _ in 0..1_000 {
        primary.write("a").unwrap();
        primary.heartbeat();
    }

    let mut entries_sent = 0;
    for (_, message) in primary.take_messages() {
        if let Message::Append { entries, .. } = message {
            entries_sent += entries.len();
        }
    }
    assert_eq!(entries_sent, 1, "only the first write is sent before the replica falls behind");
}

#[test]
fn a_healthy_replica_is_sent_each_entry_once() {
    let mut cluster = Cluster::new();
    for _ in 0..3 {
        cluster.node(1).write("a").unwrap();
        assert_eq!(cluster.deliver_one_hop(&[]), 2, "one message goes to each replica");
        assert_eq!(cluster.deliver_one_hop(&[]), 2, "each replica acknowledges it");
        assert_eq!(cluster.deliver_one_hop(&[]), 0);
    }
}

/// There is one write per millisecond, and a heartbeat every 10 ms.
#[test]
fn under_constant_writes_each_entry_arrives_once_even_after_an_outage() {
    const WRITES: usize = 1_000;
    for delay in [1, 7, 100] {
        let mut nodes = [Node::new(0), Node::new(1)];
        nodes[0].promote(1, [0, 1]).unwrap();

        let mut network = VecDeque::new();
        let mut entries_received = 0;
        for now in 0..2 * WRITES {
            if now < WRITES {
                nodes[0].write("a").unwrap();
            }
            if now % 10 == 0 {
                nodes[0].heartbeat();
            }
            for (to, message) in nodes.iter_mut().flat_map(Node::take_messages) {
                let is_lost = to == 1 && (300..600).contains(&now);
                if !is_lost {
                    network.push_back((now + delay, to, message));
                }
            }
            while let Some((_, to, message)) = network.pop_front_if(|(due, ..)| *due <= now) {
                if let Message::Append { entries, .. } = &message {
                    entries_received += entries.len();
                }
                nodes[to as usize].receive(1 - to, message);
            }
        }
        assert_eq!(nodes[0].ack_count(WRITES), 1);
        assert_eq!(entries_received, WRITES, "with a delay of {delay} ms");
    }
}

#[test]
fn a_long_divergent_log_is_repaired_in_few_rounds_despite_lost_messages() {
    const DIVERGENT_WRITES: usize = 10_000;
    // Each rejection doubles the step back, so the number of rounds is logarithmic.
    const ROUNDS: usize = 19;
    const HOPS_PER_ROUND: usize = 5;

    let mut cluster = Cluster::new();
    cluster.node(1).write("a").unwrap();
    cluster.deliver_all();

    // Node 1 has not heard of the failover, so both nodes accept writes.
    cluster.node(2).promote(2, 1..=3).unwrap();
    for _ in 0..DIVERGENT_WRITES {
        cluster.node(1).write("lost").unwrap();
        cluster.node(2).write("b").unwrap();
    }

    // After another promotion, node 2 no longer knows where the logs may diverge.
    cluster.node(2).promote(3, 1..=3).unwrap();

    // Each round is cut short, so the search must resume where it left off.
    for _ in 0..ROUNDS {
        cluster.lose_all_messages();
        cluster.node(2).heartbeat();
        for _ in 0..HOPS_PER_ROUND {
            cluster.deliver_one_hop(&[]);
        }
    }
    assert_eq!(cluster.node(2).ack_count(1 + DIVERGENT_WRITES), 2);
}
