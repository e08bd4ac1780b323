//! One test for each rule of Figure 2, on a single node without threads.

use raft::figure2::{Body, EntryId};

use crate::server::{START, Server, accepted, append, request_vote};

#[test]
fn a_node_votes_once_per_term_even_across_a_restart() {
    let mut server = Server::new(1, 3, &[]);
    assert_eq!(server.receive(2, 1, request_vote(START)), [Body::VoteGranted]);

    server.restart();
    assert_eq!(server.receive(3, 1, request_vote(START)), []);
    let repeated = server.receive(2, 1, request_vote(START));
    assert_eq!(repeated, [Body::VoteGranted], "the first reply may have been lost");
}

#[test]
fn a_candidate_has_voted_for_itself() {
    let mut server = Server::new(1, 3, &[]);
    let term = server.start_election();

    server.restart();
    assert_eq!(server.receive(2, term, request_vote(START)), []);
}

#[test]
fn a_candidate_whose_log_is_less_up_to_date_gets_no_vote() {
    let mut server = Server::new(1, 3, &[1, 2]);
    assert_eq!(server.receive(2, 3, request_vote(EntryId { term: 1, index: 9 })), []);
    assert_eq!(server.receive(2, 3, request_vote(EntryId { term: 2, index: 1 })), []);

    let same_log = EntryId { term: 2, index: 2 };
    assert_eq!(server.receive(2, 3, request_vote(same_log)), [Body::VoteGranted]);
}

#[test]
fn half_of_the_votes_is_not_a_majority() {
    let mut server = Server::new(1, 4, &[]);
    let term = server.start_election();

    server.receive(2, term, Body::VoteGranted);
    assert!(!server.is_leader());
    server.receive(2, term, Body::VoteGranted);
    assert!(!server.is_leader(), "a duplicated vote counts once");
    server.receive(9, term, Body::VoteGranted);
    assert!(!server.is_leader(), "a vote from outside the cluster does not count");

    server.receive(3, term, Body::VoteGranted);
    assert!(server.is_leader());
}

#[test]
fn a_late_vote_is_ignored() {
    let mut server = Server::new(1, 3, &[]);
    let term = server.start_election();
    assert_eq!(server.start_election(), term + 1);

    server.receive(2, term, Body::VoteGranted);
    assert!(!server.is_leader(), "the vote is from an earlier term");

    assert_eq!(server.receive(3, term + 2, request_vote(START)), [Body::VoteGranted]);
    server.receive(2, term + 2, Body::VoteGranted);
    assert!(!server.is_leader(), "a follower does not count votes");
}

#[test]
fn a_candidate_follows_the_winner_of_its_term() {
    let mut server = Server::new(1, 3, &[]);
    let term = server.start_election();
    assert_eq!(server.receive(2, term, append(START, &[], 0)), [accepted(0)]);

    server.receive(3, term, Body::VoteGranted);
    assert_eq!(server.node.leader(), Some(2));
    assert_eq!(server.node.propose(1), None);
}

#[test]
fn a_leader_keeps_its_term_and_sends_a_heartbeat_on_every_tick() {
    let mut server = Server::new(1, 3, &[]);
    let term = server.win_election([2]);

    for _ in 0..100 {
        let heartbeats = server.tick();
        assert_eq!(heartbeats.len(), 2);
        assert!(heartbeats.iter().all(|message| message.term == term));
    }
}

#[test]
fn heartbeats_keep_a_follower_from_starting_an_election() {
    let mut server = Server::new(1, 3, &[]);
    for _ in 0..100 {
        server.receive(2, 1, append(START, &[], 0));
        for _ in 0..9 {
            assert_eq!(server.tick(), []);
        }
    }
}

#[test]
fn a_refused_vote_does_not_reset_the_election_timer() {
    let mut server = Server::new(1, 3, &[1]);
    server.tick();
    let ticks_left = server.node.ticks_until_election();

    for term in 2..20 {
        assert_eq!(server.receive(2, term, request_vote(START)), []);
        assert_eq!(server.node.ticks_until_election(), ticks_left);
    }
}

#[test]
fn a_stale_leader_is_rejected_and_steps_down() {
    let rejection = Body::Rejected { next_index: 2 };
    let mut follower = Server::new(1, 3, &[5]);
    assert_eq!(follower.receive(2, 4, append(START, &[4], 1)), vec![rejection.clone()]);
    assert_eq!(follower.saved_log(), [5]);
    assert_eq!(follower.node.commit_index(), 0);

    let mut stale_leader = Server::new(2, 3, &[]);
    stale_leader.win_election([3]);
    stale_leader.receive(1, 5, rejection);
    assert!(!stale_leader.is_leader());
}

/// A stale reply is rejected like a stale request. That cannot go on forever, because a rejection
/// is answered only by a node whose term is greater still.
#[test]
fn two_nodes_do_not_keep_rejecting_each_other() {
    let rejection = Body::Rejected { next_index: 2 };
    let mut first = Server::new(1, 3, &[2]);
    let mut second = Server::new(2, 3, &[3]);

    assert_eq!(first.receive(2, 1, accepted(0)), vec![rejection.clone()]);
    assert_eq!(second.receive(1, 2, rejection.clone()), vec![rejection.clone()]);
    assert_eq!(first.receive(2, 3, rejection), []);
}

/// The leader cannot tell this rejection from one that answers its latest `AppendEntries`.
#[test]
fn the_rejection_of_a_stale_message_only_makes_a_leader_send_entries_again() {
    let mut leader = Server::new(1, 3, &[1]);
    let term = leader.win_election([3]);
    let mut follower = Server::new(2, 3, &[]);
    follower.receive(1, term, request_vote(START));
    let rejection = follower.receive(1, term - 1, Body::VoteGranted).remove(0);

    // The rejection is delayed until the follower has stored both entries.
    leader.node.propose(0).unwrap();
    leader.flush();
    let all_entries = append(START, &[1, term], 2);
    follower.receive(1, term, all_entries.clone());
    leader.receive(2, term, accepted(2));

    assert_eq!(leader.receive(2, term, rejection), []);
    assert_eq!(leader.tick().remove(0).body, all_entries);
    assert_eq!(follower.receive(1, term, all_entries), [accepted(2)]);
    assert_eq!(follower.saved_log(), [1, term]);
}

#[test]
fn a_leader_commits_an_entry_once_a_majority_has_it() {
    for size in 1..=7 {
        let mut server = Server::new(1, size, &[]);
        let term = server.win_election(2..=size);
        server.node.propose(1).unwrap();

        for copies in 1..=size {
            let is_committed = server.node.commit_index() == 1;
            assert_eq!(is_committed, 2 * copies > size, "{copies} of {size} have the entry");
            server.receive(copies + 1, term, accepted(1));
        }
    }
}

/// This is Figure 8 from the leader's point of view.
#[test]
fn an_entry_from_an_earlier_term_is_not_committed_by_counting_replicas() {
    let mut server = Server::new(1, 5, &[1, 2]);
    let term = server.win_election([2, 3]);
    for follower in 2..=5 {
        server.receive(follower, term, accepted(2));
    }
    assert_eq!(server.node.commit_index(), 0);

    server.node.propose(1).unwrap();
    server.receive(2, term, accepted(3));
    assert_eq!(server.node.commit_index(), 0);
    server.receive(3, term, accepted(3));
    assert_eq!(server.node.commit_index(), 3, "they are committed along with the new entry");
}

#[test]
fn a_follower_commits_only_entries_that_match_the_leader() {
    let first = EntryId { term: 1, index: 1 };
    let mut server = Server::new(1, 3, &[1, 1]);
    server.receive(2, 2, append(first, &[], 2));
    assert_eq!(server.node.commit_index(), 1, "the leader's second entry may be different");

    server.receive(2, 2, append(first, &[2], 2));
    assert_eq!(server.saved_log(), [1, 2]);
    assert_eq!(server.node.commit_index(), 2);

    server.receive(2, 2, append(first, &[], 1));
    assert_eq!(server.node.commit_index(), 2, "a delayed message does not lower it");
}

#[test]
fn each_committed_entry_is_applied_once() {
    let mut server = Server::new(1, 3, &[]);
    server.receive(2, 2, append(START, &[1, 2, 2], 2));

    assert_eq!(server.node.next_to_apply(), Some((EntryId { term: 1, index: 1 }, 0)));
    assert_eq!(server.node.next_to_apply(), Some((EntryId { term: 2, index: 2 }, 0)));
    assert_eq!(server.node.next_to_apply(), None);
}

#[test]
fn a_delayed_request_does_not_truncate_the_log() {
    let mut server = Server::new(1, 3, &[]);
    server.receive(2, 1, append(START, &[1, 1, 1], 0));

    assert_eq!(server.receive(2, 1, append(START, &[1], 0)), [accepted(1)]);
    assert_eq!(server.saved_log(), [1, 1, 1]);
}

#[test]
fn a_delayed_reply_does_not_lower_match_index() {
    let mut server = Server::new(1, 5, &[]);
    let term = server.win_election([2, 3]);
    server.node.propose(1).unwrap();
    server.node.propose(2).unwrap();

    server.receive(2, term, accepted(2));
    server.receive(2, term, accepted(1));
    server.receive(3, term, accepted(2));
    assert_eq!(server.node.commit_index(), 2);
}

#[test]
fn a_conflicting_log_is_repaired_with_one_round_trip_per_term() {
    let mut leader = Server::new(1, 3, &[1, 1, 4, 4, 4]);
    let mut follower = Server::new(2, 3, &[1, 1, 2, 2, 2, 3, 3, 3]);
    let term = leader.win_election([3]);

    for _ in 0..2 {
        let request = leader.tick().into_iter().find(|message| message.to == 2).unwrap();
        for reply in follower.receive(1, term, request.body) {
            leader.receive(2, term, reply);
        }
    }
    assert_eq!(follower.saved_log(), leader.saved_log());

    follower.restart();
    let heartbeat = append(EntryId { term: 4, index: 5 }, &[], 0);
    assert_eq!(follower.receive(1, term, heartbeat), [accepted(5)]);
}

#[test]
fn an_entry_is_sent_again_only_after_a_rejection() {
    fn entries_in_next_heartbeat(server: &mut Server) -> usize {
        match server.tick().remove(0).body {
            Body::AppendEntries { entries, .. } => entries.len(),
            other => panic!("expected AppendEntries, got {other:?}"),
        }
    }

    let mut server = Server::new(1, 2, &[]);
    let term = server.win_election([2]);
    server.node.propose(1).unwrap();
    assert_eq!(server.flush().len(), 1);
    assert_eq!(entries_in_next_heartbeat(&mut server), 0);

    server.receive(2, term, Body::Rejected { next_index: 1 });
    assert_eq!(entries_in_next_heartbeat(&mut server), 1);
    assert_eq!(entries_in_next_heartbeat(&mut server), 0);
}

#[test]
#[should_panic(expected = "including node 4")]
fn a_node_must_be_in_its_cluster() {
    Server::new(4, 3, &[]);
}
