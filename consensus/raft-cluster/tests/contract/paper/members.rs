//! Membership changes (section 6; dissertation, chapter 4).

use raft_cluster::membership::{Change, ChangeError, Membership};
use raft_cluster::rules::RoleName;
use raft_cluster::{Config, Error, NodeId, Stored};

use crate::cluster::Cluster;
use crate::test_node::{TestNode, command, ms};

/// Returns nodes 1 to 3, led by node 1, and further nodes that are waiting to join.
fn cluster(waiting: &[NodeId]) -> Cluster {
    let mut cluster = Cluster::new(3);
    for id in waiting {
        cluster.start(Config::joining(*id).unwrap(), Stored::default());
    }
    cluster.elect(1);
    cluster.run(ms(100));
    cluster
}

fn change(cluster: &mut Cluster, change: Change) {
    let now = cluster.now;
    cluster.core(1).propose_change(now, change).unwrap();
}

/// Section 6: "a server always uses the latest configuration in its log, regardless of whether the
/// entry is committed".
#[test]
fn change_takes_effect_when_it_is_appended() {
    let mut node = TestNode::leader(3);
    let position = node.core.propose_change(node.now, Change::Voter(4)).unwrap();
    assert!(node.core.log().membership().is_voter(4));
    node.flush();
    node.accept_next(2);
    assert_eq!(node.core.commit(), position.index - 1, "two of four are not a majority");
    node.accept_next(3);
    assert_eq!(node.core.commit(), position.index);
}

/// Dissertation, 4.2.1: a new node receives the log before it may vote.
#[test]
fn learner_catches_up_and_does_not_count() {
    let mut cluster = cluster(&[4]);
    for round in 0..20 {
        cluster.core(1).propose(command(&round.to_string())).unwrap();
    }
    change(&mut cluster, Change::Learner(4));
    cluster.run(ms(100));
    assert_eq!(cluster.nodes[&4].commands().len(), 20);
    assert_eq!(cluster.core(4).role(), RoleName::Learner);
    assert_eq!(cluster.core(4).deadline(), None);

    cluster.isolate(2);
    cluster.isolate(3);
    let last = cluster.core(1).propose(command("alone")).unwrap();
    cluster.settle();
    assert_eq!(cluster.core(1).matched().get(&4).copied(), Some(last.index));
    assert!(cluster.core(1).commit() < last.index, "a learner does not count");
}

/// Dissertation, 4.1: any change can be made as a series of single ones.
#[test]
fn cluster_moves_to_other_servers() {
    let mut cluster = cluster(&[4, 5, 6]);
    cluster.core(1).propose(command("before")).unwrap();
    for step in [[4, 5, 6].map(Change::Voter), [3, 2, 1].map(Change::Remove)].concat() {
        change(&mut cluster, step);
        cluster.run(ms(200));
    }
    cluster.run(ms(1000));
    let leaders = cluster.leaders();
    assert!(matches!(leaders[..], [4..=6]), "{leaders:?}");
    for id in 1..=3 {
        assert!(!cluster.core(id).log().membership().contains(id));
        cluster.nodes.remove(&id);
    }
    cluster.core(leaders[0]).propose(command("after")).unwrap();
    cluster.run(ms(200));
    for id in 4..=6 {
        assert_eq!(cluster.nodes[&id].commands(), ["before", "after"]);
    }
}

/// Section 6: "the leader is not part of the new configuration. In this case, the leader steps down
/// once it has committed the Cnew log entry". Until then it does not count towards the majority.
#[test]
fn removed_leader_steps_down_when_its_removal_is_committed() {
    let mut node = TestNode::leader(3);
    let position = node.core.propose_change(node.now, Change::Remove(1)).unwrap();
    node.flush();
    node.accept_next(2);
    assert_eq!(node.core.commit(), position.index - 1, "only one of two voters has it");
    node.accept_next(3);
    assert_eq!(node.core.commit(), position.index);
    assert_eq!(node.core.role(), RoleName::Learner);
    assert_eq!(node.core.deadline(), None);
}

/// Dissertation, 4.1: only one change may be in progress. According to the 2015 correction, the
/// leader must also have committed an entry of its own term.
#[test]
fn changes_do_not_overlap() {
    let mut node = TestNode::new(3);
    let result = node.core.propose_change(ms(0), Change::Voter(4));
    assert_eq!(result, Err(Error::NotLeader { leader: None }));

    // The leader has not committed an entry of its own term yet.
    node.become_leader();
    let result = node.core.propose_change(node.now, Change::Voter(4));
    assert_eq!(result, Err(Error::TooSoon));

    // An uncommitted change blocks the next one.
    node.accept_all(&[2, 3]);
    node.core.propose_change(node.now, Change::Voter(4)).unwrap();
    let result = node.core.propose_change(node.now, Change::Remove(2));
    assert_eq!(result, Err(Error::Busy));

    // Once it is committed, any valid change is accepted.
    node.accept_all(&[2, 3]);
    node.core.propose_change(node.now, Change::Remove(2)).unwrap();
}

#[test]
fn the_last_voter_cannot_be_removed() {
    let alone = Membership::new([1]).changed(Change::Learner(2)).unwrap();
    for change in [Change::Remove(1), Change::Learner(1)] {
        assert_eq!(alone.changed(change), Err(ChangeError::NoVoter));
    }
}

/// Dissertation, 4.2.2: a removed server is told of its removal, so that it starts no elections.
#[test]
fn removed_server_gets_the_entry_that_removes_it() {
    let mut node = TestNode::leader(3);
    let position = node.core.propose_change(node.now, Change::Remove(3)).unwrap();
    let sent = node.expect_request(3);
    assert_eq!(sent.append().entries.len(), 1);
    node.accept_all(&[2]);
    assert_eq!(node.core.commit(), position.index);
    node.accept(3, &sent);
    node.advance(ms(50));
    let heartbeat = node.expect_request(3);
    assert_eq!(heartbeat.append().commit, position.index);
    node.accept(3, &heartbeat);
    assert_eq!(node.matched(3), None, "the leader has dropped the peer");
    assert_eq!(node.next_request(3), None);
}
