//! The limit of the identity check: an old copy goes unnoticed while every peer that knows better
//! is down. The cluster's history then has two branches, and a node must stop when they meet.

use raft_cluster::{NodeId, Position};
use tokio::select;

use crate::service::cluster::Cluster;
use crate::service::within;

/// Enough writes to compact the log.
const MANY: usize = 60;

/// A cluster in which the `witness` is stopped, and has the only copy of some acknowledged writes.
/// The `survivor` has acknowledged other writes in their place.
struct Fork {
    cluster: Cluster,
    witness: NodeId,
    survivor: NodeId,
    /// The end of the witness's log.
    lost_through: Position,
}

impl Fork {
    /// Both branches begin with an election after the same term.
    async fn new(lost_writes: usize, new_writes: usize) -> Self {
        let mut cluster = Cluster::with(|options| options.raft.snapshot_after = 2000).await;
        let [survivor, witness, restored] = cluster.roles().await;
        cluster.write(restored, "common").await;
        cluster.stop(1..=3);
        let copy = cluster.back_up(restored);

        cluster.start([witness, restored]);
        for _ in 0..lost_writes {
            cluster.write(witness, "lost").await;
        }
        let lost_through = cluster.node(witness).status().unwrap().last;
        // A copy of the running node's folder is what a `kill -9` would leave behind.
        cluster.read(witness).await;
        let after_crash = cluster.back_up(witness);
        cluster.stop([witness, restored]);
        cluster.put_back(witness, &after_crash);

        cluster.put_back(restored, &copy);
        // The branch with the later term wins the election when they meet.
        loop {
            cluster.start([survivor, restored]);
            for _ in 0..new_writes {
                cluster.write(survivor, "new").await;
            }
            cluster.stop([restored]);
            if cluster.node(survivor).status().unwrap().last.term >= lost_through.term {
                return Self { cluster, witness, survivor, lost_through };
            }
            cluster.stop([survivor]);
        }
    }

    async fn assert_witness_stops_and_keeps_its_log(self) {
        let Self { mut cluster, witness, survivor, lost_through } = self;
        for _ in 0..2 {
            cluster.start([witness]);
            let node = cluster.node(witness);
            let reason = within(async {
                select! {
                    reason = node.stopped() => reason,
                    Ok(items) = node.read(|list| list.items.clone()) => panic!("it read {items:?}"),
                }
            })
            .await;
            assert!(reason.to_string().contains("contradicts"), "{reason}");
            cluster.stop([witness]);
        }

        cluster.stop([survivor]);
        cluster.start([witness]);
        assert_eq!(cluster.node(witness).status().unwrap().last, lost_through);
    }
}

#[tokio::test]
async fn a_node_stops_instead_of_overwriting_a_committed_entry() {
    Fork::new(1, 1).await.assert_witness_stops_and_keeps_its_log().await;
}

#[tokio::test]
async fn a_node_stops_if_its_snapshot_contradicts_the_leaders_log() {
    Fork::new(MANY, 1).await.assert_witness_stops_and_keeps_its_log().await;
}

#[tokio::test]
async fn a_node_stops_if_the_leaders_snapshot_contradicts_its_log() {
    Fork::new(1, MANY).await.assert_witness_stops_and_keeps_its_log().await;
}

#[tokio::test]
async fn a_node_stops_if_both_snapshots_contradict_each_other() {
    Fork::new(MANY, 2 * MANY).await.assert_witness_stops_and_keeps_its_log().await;
}
