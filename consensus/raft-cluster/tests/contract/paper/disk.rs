//! What must be durable before a node acts on it (section 5.1, "persistent state"; dissertation,
//! 10.2.1).

use raft_cluster::HardState;
use raft_cluster::message::{Answer, Ballot, Request};
use raft_cluster::rules::RoleName;

use crate::test_node::{TestNode, append, at, disk, ms, vote};

/// Dissertation, 10.2.1: "The leader can write to its disk in parallel with replicating to the
/// followers". It counts towards the majority only when its own write has finished.
#[test]
fn leader_sends_before_its_own_disk_has_the_entry() {
    let mut node = TestNode::leader(3);
    let position = node.propose("work");
    let save = node.start_save().unwrap();
    node.accept_next(2);
    assert_eq!(node.core.commit(), position.index - 1, "only one of three disks has it");
    node.finish_save(save);
    assert_eq!(node.core.commit(), position.index);
}

/// Dissertation, 10.2.1: "it may even commit an entry before it has been written to the leader's
/// disk, if a majority of followers have written it". The leader only applies the entry after its
/// own write.
#[test]
fn majority_of_followers_commits_without_the_leaders_disk() {
    let mut node = TestNode::leader(3);
    node.apply();
    let position = node.propose("work");
    for peer in [2, 3] {
        node.accept_next(peer);
    }
    assert_eq!(node.core.commit(), position.index);
    assert_eq!(node.apply(), None);
    node.flush();
    assert_eq!(node.apply(), Some(position.index));
}

/// Figure 2: "Updated on stable storage before responding to RPCs".
#[test]
fn replies_wait_until_their_state_is_durable() {
    let mut node = TestNode::with_disk(3, disk(1, &[1]));
    let voted = node.receive(2, vote(Ballot::Real, 2, at(1, 1)));
    assert_eq!(node.answer(voted), None);
    let first = node.start_save().unwrap();
    assert_eq!(first.hard_state, Some(HardState { term: 2, vote: Some(2) }));
    let stored = node.receive(2, append(2, at(1, 1), &[2], 0));
    assert_eq!(node.answer(stored), None);
    node.finish_save(first);
    assert!(node.answer(voted).is_some() && node.answer(stored).is_none());
    node.flush();
    assert_eq!(node.answer(stored), Some(Answer::Yes));
}

/// A single node needs no other vote, so only its disk delays its election.
#[test]
fn candidate_counts_its_own_vote_when_it_is_durable() {
    let mut node = TestNode::new(1);
    node.time_out();
    assert_eq!(node.core.role(), RoleName::Candidate);
    assert_eq!(node.core.term(), 1);
    node.flush();
    assert_eq!(node.core.role(), RoleName::Leader);
}

#[test]
fn candidate_requests_votes_when_its_term_is_durable() {
    let mut node = TestNode::new(3);
    node.time_out();
    node.accept_next(2);
    assert_eq!(node.core.term(), 1);
    assert_eq!(node.next_request(2), None);
    assert_eq!(node.next_request(3), None);
    node.flush();
    assert!(matches!(node.expect_request(2).request, Request::Vote(vote) if vote.term == 1));
}

#[test]
fn heartbeat_is_answered_while_the_disk_is_busy() {
    let mut node = TestNode::with_disk(3, disk(1, &[1]));
    node.handle(2, append(1, at(1, 1), &[], 0));
    let entries = node.receive(2, append(1, at(1, 1), &[1, 1], 0));
    let empty = node.receive(2, append(1, at(1, 1), &[], 0));
    assert!(node.answer(empty).is_some() && node.answer(entries).is_none());
    node.flush();
    assert!(node.answer(entries).is_some());
}

/// Accepting such a heartbeat tells the leader that the entries are durable.
#[test]
fn heartbeat_that_refers_to_unwritten_entries_waits_for_them() {
    let mut node = TestNode::new(3);
    node.receive(2, append(1, at(0, 0), &[1, 1], 0));
    let again = node.receive(2, append(1, at(1, 2), &[], 0));
    assert_eq!(node.answer(again), None);
    node.flush();
    assert!(node.answer(again).is_some());
}

/// Several saves can be in progress, and confirming one also confirms all earlier ones.
#[test]
fn saves_are_pipelined() {
    let mut node = TestNode::new(1);
    node.become_leader();
    let mut saves = Vec::new();
    for _ in 0..3 {
        node.propose("work");
        saves.push(node.start_save().unwrap());
    }
    assert_eq!(node.core.commit(), 1);
    let second = saves[1].seq;
    let third = saves[2].seq;
    for save in saves {
        node.disk.apply(save);
    }
    node.core.saved(ms(0), second);
    assert_eq!(node.core.commit(), 3);
    node.core.saved(ms(0), third);
    assert_eq!(node.core.commit(), 4);
}

/// Figure 2: the acknowledged entries survive, however many saves have finished at the crash.
#[test]
fn crash_loses_nothing_that_was_acknowledged() {
    for finished in 0..=3 {
        let mut node = TestNode::new(3);
        let mut saves = Vec::new();
        let mut replies = Vec::new();
        for previous in [at(0, 0), at(1, 1), at(1, 2)] {
            replies.push(node.receive(2, append(1, previous, &[1], 0)));
            saves.extend(node.start_save());
        }
        for save in saves.into_iter().take(finished) {
            node.finish_save(save);
        }
        let answered = replies.iter().filter(|reply| node.answer(**reply).is_some()).count();
        node.restart();
        assert_eq!(answered, finished);
        assert_eq!(node.core.log().last().index, finished as u64);
    }
}
