//! Bugs in terms, votes and leadership: 6, 7, 10, 17, 21, 27 and 28.

use raft_cluster::message::{Answer, Ballot};
use raft_cluster::rules::RoleName;
use raft_cluster::{Change, Config, HardState, Stored};

use crate::cluster::Cluster;
use crate::test_node::{TestNode, append, at, disk, heartbeat, ms, vote};

/// Bug 6: seeing a higher term counted as having voted in it (openraft PR #1220). A real vote must
/// also be durable before the reply is sent.
#[test]
fn a_new_term_clears_the_vote() {
    let stored = Stored { hard_state: HardState { term: 1, vote: Some(2) }, ..disk(1, &[1, 1]) };
    let mut node = TestNode::with_disk(3, stored);
    assert_eq!(
        node.handle(2, vote(Ballot::Real, 2, at(1, 1))).answer,
        Answer::No,
        "the log is too short"
    );
    assert_eq!(node.disk.hard_state, HardState { term: 2, vote: None });
    let reply = node.receive(3, vote(Ballot::Real, 2, at(1, 2)));
    assert_eq!(node.answer(reply), None, "the vote is not durable yet");
    node.flush();
    assert_eq!(node.answer(reply), Some(Answer::Yes));
    assert_eq!(node.disk.hard_state, HardState { term: 2, vote: Some(3) });
}

/// Bug 7: logs were compared by length first, or by term and index separately (openraft a48a3282).
/// Here a single ordered type compares them.
#[test]
fn a_longer_log_of_an_earlier_term_gets_no_vote() {
    let mut node = TestNode::with_disk(3, disk(3, &[1, 3]));
    assert_eq!(node.handle(2, vote(Ballot::Real, 4, at(2, 9))).answer, Answer::No);
    assert_eq!(node.handle(3, vote(Ballot::Real, 4, at(3, 2))).answer, Answer::Yes);
    assert!(at(3, 1) > at(2, 9) && at(3, 2) > at(3, 1));
}

/// Bug 10: with pre-votes, a node with a later term was excluded forever (etcd #8501, openraft
/// #1796, etcd/raft #159). It dropped the leader's messages as stale, and the followers rejected
/// its own. Here it answers the leader with its term.
#[test]
fn a_node_with_a_later_term_can_rejoin() {
    let mut cluster = Cluster::led_by_node_1();
    cluster.nodes.remove(&3);
    let config = Config::new(3, 1..=3).unwrap();
    cluster.start(config, disk(9, &[]));
    cluster.run(ms(2000));
    let terms: Vec<_> = cluster.nodes.values().map(|node| node.core.term()).collect();
    assert!(terms.iter().all(|term| *term == terms[0] && *term > 9), "{terms:?}");
    assert_eq!(cluster.leaders().len(), 1);
}

/// Bug 17: a node returns under its old ID with a wiped disk (curvine #532, matrixone #25029). The
/// network rejects such a node. If it gets through anyway, the leader must neither lower its commit
/// index nor retry in a tight loop.
#[test]
fn a_wiped_follower_does_not_make_the_leader_spin() {
    let mut node = TestNode::leader(3);
    node.propose("work");
    node.accept_all(&[2, 3]);
    let committed = node.core.commit();
    let mut requests = 0;
    for _ in 0..100 {
        node.advance(ms(10));
        node.accept_all(&[3]);
        for sent in node.all_requests(2) {
            requests += 1;
            node.reply(2, &sent, Answer::Differs(1));
        }
    }
    assert_eq!(node.core.commit(), committed);
    assert!(node.core.is_leader());
    assert!(requests < 50, "{requests} requests in a second");
}

/// Bug 21: a removed or restarted server deposed the leader (hashicorp/raft #524, consul #6979).
#[test]
fn a_removed_server_does_not_disrupt_the_cluster() {
    let mut cluster = Cluster::led_by_node_1();
    let now = cluster.now;
    let term = cluster.core(1).term();
    // Node 3 does not learn of its removal.
    cluster.isolate(3);
    cluster.core(1).propose_change(now, Change::Remove(3)).unwrap();
    cluster.run(ms(1000));
    cluster.heal();
    cluster.run(ms(2000));
    assert!(cluster.core(1).is_leader());
    assert_eq!(cluster.core(1).term(), term);
    assert_eq!(cluster.core(3).term(), term, "its pre-votes fail");
}

/// Bug 21, for a server that restarts.
#[test]
fn a_restarted_server_does_not_disrupt_the_cluster() {
    let mut cluster = Cluster::led_by_node_1();
    let term = cluster.core(1).term();
    for _ in 0..20 {
        let disk = cluster.nodes.remove(&3).unwrap().disk;
        cluster.run(ms(70));
        cluster.start(Config::new(3, 1..=3).unwrap(), disk);
        cluster.run(ms(30));
    }
    assert!(cluster.core(1).is_leader());
    assert_eq!(cluster.core(1).term(), term);
}

/// Bug 27: the majority was computed as peers / 2, so two of four nodes elected a leader (seed
/// document 004, 2.4).
#[test]
fn two_of_four_nodes_can_neither_elect_nor_commit() {
    let mut node = TestNode::new(4);
    node.become_candidate();
    node.accept_next(2);
    assert_eq!(node.core.role(), RoleName::Candidate);
    node.accept_next(3);
    node.flush();
    node.accept_next(2);
    assert!(node.core.is_leader());
    assert_eq!(node.core.commit(), 0);
    node.accept_next(3);
    assert_eq!(node.core.commit(), 1);
}

/// Bug 28: a candidate ignored the appends of the node that had won its term (seed document 004,
/// 2.4).
#[test]
fn a_candidate_follows_the_winner_of_its_term() {
    for request in [heartbeat(1), append(1, at(0, 0), &[1], 0), append(1, at(1, 4), &[], 0)] {
        let mut node = TestNode::new(3);
        node.become_candidate();
        assert_eq!(node.core.role(), RoleName::Candidate);
        assert_eq!(node.core.term(), 1);
        let reply = node.handle(2, request);
        assert_ne!(reply.answer, Answer::No);
        assert_eq!(node.core.role(), RoleName::Follower);
        assert_eq!(node.core.leader(), Some(2));
        assert_eq!(node.disk.hard_state.vote, Some(1), "it keeps its vote in this term");
    }
}
