//! How leadership ends: by losing the majority (dissertation, 6.2), or by a transfer (dissertation,
//! 3.10).

use raft_cluster::Error;
use raft_cluster::membership::Change;
use raft_cluster::message::{Answer, Ballot, Reply, Request};
use raft_cluster::rules::RoleName;

use crate::cluster::Cluster;
use crate::test_node::{TestNode, command, heartbeat, ms};

/// Dissertation, 6.2: "A leader steps down if an election timeout elapses without a successful round of
/// heartbeats to a majority of its cluster."
#[test]
fn leader_without_a_majority_steps_down() {
    let mut node = TestNode::leader(5);
    for _ in 0..20 {
        node.advance(ms(50));
        node.accept_all(&[2, 3]);
        assert!(node.core.is_leader(), "two followers are enough");
    }

    // Only one follower answers, for longer than the election timeout of 150 ms.
    let term = node.core.term();
    for _ in 0..4 {
        node.advance(ms(50));
        node.accept_all(&[2]);
    }
    assert_eq!(node.core.role(), RoleName::Follower);
    assert_eq!(node.core.term(), term);
    assert_eq!(node.core.leader(), None);
    assert_eq!(node.core.propose(command("late")), Err(Error::NotLeader { leader: None }));
}

/// Dissertation, 6.2: a reply only proves that the peer followed this leader when the request was
/// sent.
#[test]
fn late_reply_counts_from_when_its_request_was_sent() {
    let mut node = TestNode::leader(3);
    node.advance(ms(50));
    let early = node.expect_request(2);
    // The reply takes 95 ms, which leaves 55 ms of the election timeout.
    node.advance(ms(95));
    node.accept(2, &early);
    node.advance(ms(54));
    assert!(node.core.is_leader());
    node.advance(ms(1));
    assert!(!node.core.is_leader(), "the request is one election timeout old");
}

/// Dissertation, 3.10: the leader stops accepting commands, brings the successor up to date, and
/// then tells it to start an election.
#[test]
fn leader_replicates_its_log_before_a_transfer() {
    let mut node = TestNode::leader(3);
    node.propose("last");
    node.core.transfer(node.now, 2).unwrap();
    assert_eq!(node.core.propose(command("late")), Err(Error::HandingOver));
    let entries = node.expect_request(2);
    assert_eq!(entries.append().entries.len(), 1);
    assert_eq!(node.next_request(2), None, "the entry has not been acknowledged");
    node.accept(2, &entries);
    let request = node.expect_request(2).request;
    assert_eq!(request, Request::TimeoutNow { term: 1 });
    assert_eq!(node.next_request(2), None, "it is sent once");
}

/// Dissertation, 3.10: the successor skips the pre-vote, and its peers vote although they have a
/// live leader.
#[test]
fn transfer_needs_no_timeout() {
    let mut cluster = Cluster::led_by_node_1();
    let now = cluster.now;
    let term = cluster.core(1).term();
    cluster.core(1).transfer(now, 3).unwrap();
    cluster.settle();
    assert!(cluster.core(3).is_leader(), "no time has passed");
    assert_eq!(cluster.core(3).term(), term + 1);
    cluster.run(ms(100));
    assert_eq!(cluster.core(1).leader(), Some(3));
}

/// Dissertation, 3.10: "If leadership transfer does not complete after about an election timeout, the
/// prior leader aborts the transfer and resumes accepting client requests."
#[test]
fn leader_abandons_a_transfer_that_does_not_complete() {
    let mut node = TestNode::leader(3);
    node.core.transfer(node.now, 2).unwrap();
    assert_eq!(node.core.transfer(node.now, 3), Err(Error::HandingOver));
    let changed = node.core.propose_change(node.now, Change::Remove(3));
    assert_eq!(changed, Err(Error::HandingOver));

    // Node 2 never answers, and the transfer is abandoned after 150 ms.
    for _ in 0..3 {
        node.advance(ms(49));
        node.accept_all(&[3]);
        assert!(node.core.propose(command("early")).is_err());
    }
    node.advance(ms(3));
    assert!(node.core.is_leader());
    node.propose("again");
    node.core.transfer(node.now, 3).unwrap();
}

#[test]
fn only_another_voter_can_be_the_successor() {
    let mut node = TestNode::new(3);
    assert_eq!(node.core.transfer(ms(0), 2), Err(Error::NotLeader { leader: None }));
    node.become_leader_and_replicate();
    for to in [0, 1, 4] {
        assert_eq!(node.core.transfer(node.now, to), Err(Error::NoVoter(to)));
    }
}

#[test]
fn timeout_now_is_only_accepted_from_the_current_leader() {
    let mut node = TestNode::new(3);
    node.handle(2, heartbeat(1));
    for (from, term) in [(3, 1), (2, 2), (3, 9)] {
        assert_eq!(node.handle(from, Request::TimeoutNow { term }).answer, Answer::No);
        assert_eq!(node.core.term(), 1);
        assert_eq!(node.core.role(), RoleName::Follower);
    }

    let reply = node.handle(2, Request::TimeoutNow { term: 1 });
    assert_eq!(reply, Reply { term: 2, answer: Answer::Yes });
    let request = node.expect_request(3).request;
    let Request::Vote(vote) = request else { panic!("{request:?}") };
    assert_eq!(vote.term, 2);
    assert_eq!(vote.ballot, Ballot::Handed);

    let reply = node.handle(2, Request::TimeoutNow { term: 1 });
    assert_eq!(reply.answer, Answer::No, "a duplicate is rejected");
    assert_eq!(node.core.term(), 2);
}
