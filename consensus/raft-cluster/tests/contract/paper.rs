//! One test for each rule of the Raft paper and of Ongaro's dissertation.
//!
//! Section numbers refer to the extended version of the paper, unless they say "dissertation".

#![expect(clippy::unchecked_time_subtraction, reason = "an underflow fails the test, as it should")]

mod commits;
mod disk;
mod elections;
mod leadership;
mod members;
mod pipeline;
mod pre_vote;
mod reads;
mod replication;
mod snapshots;
mod terms;
mod timers;

use crate::cluster::Cluster;
use crate::test_node::{command, ms};

/// Section 5.2: a single leader is elected within a few timeouts.
#[test]
fn a_cluster_elects_one_leader_and_all_nodes_apply_its_commands() {
    let mut cluster = Cluster::new(3);
    cluster.run(ms(1000));
    let leaders = cluster.leaders();
    assert_eq!(leaders.len(), 1);
    cluster.core(leaders[0]).propose(command("a")).unwrap();
    cluster.run(ms(100));
    for node in cluster.nodes.values() {
        assert_eq!(node.commands(), ["a"], "node {}", node.core.id());
    }
}
