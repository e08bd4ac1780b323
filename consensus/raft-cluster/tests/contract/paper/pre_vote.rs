//! The pre-vote before each election (dissertation, 9.6), and followers that refuse to vote while
//! they have a live leader (dissertation, 4.2.3).

use raft_cluster::HardState;
use raft_cluster::message::{Answer, Ballot, Reply, Request, VoteRequest};
use raft_cluster::rules::RoleName;

use crate::cluster::Cluster;
use crate::test_node::{TestNode, append, at, disk, heartbeat, ms, vote};

/// Dissertation, 9.6: "a candidate only increments its term if it first learns from a majority of the
/// cluster that they would be willing to grant the candidate their votes".
#[test]
fn candidate_asks_before_it_increments_its_term() {
    let mut node = TestNode::with_disk(5, disk(3, &[2]));
    node.time_out();
    assert_eq!(node.core.role(), RoleName::Candidate);
    assert_eq!(node.core.term(), 3);
    assert_eq!(node.start_save(), None, "nothing needs to be saved");
    let first = node.expect_request(2);
    let pre_vote = VoteRequest { term: 4, last: at(2, 1), ballot: Ballot::PreVote };
    assert_eq!(first.request, Request::Vote(pre_vote));
    node.accept(2, &first);
    assert_eq!(node.core.term(), 3, "two of five are not enough");
    node.accept_next(3);
    assert_eq!(node.core.term(), 4);
    node.flush();
    assert_eq!(node.disk.hard_state, HardState { term: 4, vote: Some(1) });
}

/// Dissertation, 9.6: a node can therefore grant a pre-vote to several candidates.
#[test]
fn pre_vote_changes_neither_term_nor_vote() {
    let mut node = TestNode::with_disk(3, disk(3, &[2]));
    for candidate in [2, 3] {
        let reply = node.handle(candidate, vote(Ballot::PreVote, 9, at(2, 1)));
        assert_eq!(reply, Reply { term: 3, answer: Answer::Yes });
    }
    assert_eq!(node.disk.hard_state, HardState { term: 3, vote: None });
}

/// Dissertation, 9.6: its pre-votes fail, so its term does not increase.
#[test]
fn partitioned_server_does_not_disrupt_the_cluster_when_it_returns() {
    let mut cluster = Cluster::led_by_node_1();
    let term = cluster.core(1).term();
    cluster.isolate(3);
    cluster.run(ms(5000));
    assert_eq!(cluster.core(3).role(), RoleName::Candidate);
    assert_eq!(cluster.core(3).term(), term);
    cluster.heal();
    cluster.run(ms(1000));
    assert!(cluster.core(1).is_leader());
    assert_eq!(cluster.core(1).term(), term);
    assert_eq!(cluster.core(3).leader(), Some(1));
}

/// Dissertation, 9.6, and etcd #8501: otherwise a candidate with an old term would retry in it
/// forever.
#[test]
fn rejected_pre_vote_reports_the_current_term() {
    let mut behind = TestNode::with_disk(3, disk(3, &[2, 2]));
    behind.time_out();
    let sent = behind.expect_request(2);
    let mut other = TestNode::with_disk(3, disk(7, &[2]));
    let reply = other.handle(3, sent.request.clone());
    assert_eq!(reply, Reply { term: 7, answer: Answer::No });
    behind.core.on_reply(behind.now, 2, sent.context, reply);
    assert_eq!(behind.core.term(), 7);
    assert_eq!(behind.core.role(), RoleName::Follower);
    behind.become_candidate();
    assert_eq!(behind.core.term(), 8, "its next election uses the new term");
}

#[test]
fn late_pre_votes_do_not_count_as_votes() {
    let mut node = TestNode::new(5);
    node.time_out();
    let requests: Vec<_> = (2..=5).map(|peer| node.expect_request(peer)).collect();
    node.accept(2, &requests[0]);
    node.accept(3, &requests[1]);
    node.flush();
    assert_eq!(node.core.term(), 1);
    node.accept(4, &requests[2]);
    node.accept(5, &requests[3]);
    assert_eq!(node.core.role(), RoleName::Candidate, "these were pre-votes");
}

/// Dissertation, 4.2.3: "if a server receives a `RequestVote` request within the minimum election
/// timeout of hearing from a current leader, it does not update its term or grant its vote".
#[test]
fn follower_with_a_live_leader_neither_votes_nor_changes_its_term() {
    let ask_after = |elapsed, ballot| {
        let mut node = TestNode::with_disk(3, disk(1, &[1]));
        node.now = ms(1000);
        node.handle(2, heartbeat(1));
        node.now += elapsed;
        node.handle(3, vote(ballot, 5, at(4, 9)))
    };

    for ballot in [Ballot::PreVote, Ballot::Real] {
        assert_eq!(ask_after(ms(0), ballot), Reply { term: 1, answer: Answer::No });
        assert_eq!(ask_after(ms(149), ballot), Reply { term: 1, answer: Answer::No });
    }

    // After the minimum election timeout it votes again. Only a real vote changes its term.
    assert_eq!(ask_after(ms(150), Ballot::PreVote), Reply { term: 1, answer: Answer::Yes });
    assert_eq!(ask_after(ms(150), Ballot::Real), Reply { term: 5, answer: Answer::Yes });
}

/// Dissertation, 4.2.3: the same applies to the leader itself.
#[test]
fn leader_rejects_vote_requests() {
    let mut node = TestNode::leader(3);
    let reply = node.handle(3, vote(Ballot::Real, 9, at(8, 9)));
    assert_eq!(reply.answer, Answer::No);
    assert!(node.core.is_leader());
    assert_eq!(node.core.term(), 1);
}

#[test]
fn rejected_append_also_shows_that_the_leader_is_alive() {
    let mut node = TestNode::with_disk(3, disk(1, &[1]));
    node.now = ms(1000);
    let reply = node.handle(2, append(1, at(1, 5), &[], 0));
    assert_eq!(reply.answer, Answer::Differs(2));
    assert_eq!(node.handle(3, vote(Ballot::Real, 2, at(1, 9))).answer, Answer::No);
}
