//! Terms (section 5.1).

use raft_cluster::message::{Answer, Ballot, Reply};
use raft_cluster::rules::RoleName;

use crate::test_node::{TestNode, at, disk, heartbeat, vote};

/// Section 5.1: "if one server's current term is smaller than the other's, then it updates its current
/// term to the larger value".
#[test]
fn follower_updates_term_from_message() {
    let mut node = TestNode::with_disk(3, disk(1, &[]));
    node.handle(2, heartbeat(3));
    assert_eq!(node.core.term(), 3);
    assert_eq!(node.core.leader(), Some(2));
    assert_eq!(node.disk.hard_state.term, 3, "the term is durable");
}

/// Section 5.1: "If a candidate or leader discovers that its term is out of date, it immediately
/// reverts to follower state."
#[test]
fn candidate_updates_term_from_message() {
    let mut node = TestNode::with_disk(3, disk(1, &[]));
    node.become_candidate();
    assert_eq!(node.core.role(), RoleName::Candidate);
    assert_eq!(node.core.term(), 2);
    node.handle(2, heartbeat(3));
    assert_eq!(node.core.role(), RoleName::Follower);
    assert_eq!(node.core.term(), 3);
    assert_eq!(node.disk.hard_state.vote, None, "a new term has no vote yet");
}

/// Section 5.1: a leader also steps down, whether it learns of the term from a request or from a
/// reply.
#[test]
fn leader_updates_term_from_message() {
    let mut node = TestNode::leader(3);
    let mut other = node.clone();
    node.handle(2, heartbeat(3));
    assert_eq!(node.core.role(), RoleName::Follower);
    assert_eq!(node.core.term(), 3);

    other.propose("work");
    let sent = other.expect_request(2);
    let reply = Reply { term: 3, answer: Answer::No };
    other.core.on_reply(other.now, 2, sent.context, reply);
    assert_eq!(other.core.role(), RoleName::Follower);
    assert_eq!(other.core.term(), 3);
    assert_eq!(other.core.leader(), None, "the new leader is unknown");
}

/// Section 5.1: "If a server receives a request with a stale term number, it rejects the request."
#[test]
fn rejects_stale_term_message() {
    let mut node = TestNode::with_disk(3, disk(3, &[]));
    for request in
        [heartbeat(2), vote(Ballot::Real, 2, at(1, 9)), vote(Ballot::PreVote, 3, at(1, 9))]
    {
        let reply = node.handle(2, request);
        assert_eq!(reply, Reply { term: 3, answer: Answer::No }, "the sender learns the term");
    }
    assert_eq!(node.core.term(), 3);
    assert_eq!(node.core.leader(), None);
    assert_eq!(node.disk.hard_state.vote, None);
}

#[test]
fn ignores_replies_to_requests_of_an_earlier_term() {
    let mut node = TestNode::new(3);
    node.become_candidate();
    let late = node.expect_request(2);
    node.become_candidate();
    node.accept(2, &late);
    assert_eq!(node.core.role(), RoleName::Candidate);
    assert_eq!(node.core.term(), 2);
    node.accept_next(2);
    assert_eq!(node.core.role(), RoleName::Leader);
}
