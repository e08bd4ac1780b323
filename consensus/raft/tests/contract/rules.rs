//! One test for each rule in Figure 2 of the Raft paper, without threads or a network.
//!
//! The tests deliver each message by hand, and write a log as the terms of its entries:
//!
//! - `Server::new(id, cluster_size, log)` creates a follower in the term of its last entry.
//! - `server.receive(from, term, body)` delivers a message and returns the replies. A node that
//!   refuses a vote does not reply.
//! - `request_vote(last_entry)`, `append(previous_entry, entries, leader_commit)` and
//!   `accepted(match_index)` build the bodies. `START` is the position before the first entry.

use raft::figure2::{Body, EntryId};

use crate::server::{START, Server, accepted, append, request_vote};

#[test]
fn a_node_votes_once_per_term_even_across_a_restart() {
    let mut server = Server::new(1, 3, &[]);
    let replies = server.receive(2, 1, request_vote(START));
    assert_eq!(replies, [Body::VoteGranted]);

    server.restart();
    let replies = server.receive(3, 1, request_vote(START));
    assert_eq!(replies, [], "it has already voted for node 2");

    let repeated = server.receive(2, 1, request_vote(START));
    assert_eq!(repeated, [Body::VoteGranted], "the first reply may have been lost");
}

#[test]
fn a_candidate_has_voted_for_itself() {
    let mut server = Server::new(1, 3, &[]);
    let term = server.start_election();

    server.restart();
    let replies = server.receive(2, term, request_vote(START));

    assert_eq!(replies, []);
}

#[test]
fn a_candidate_whose_log_is_less_up_to_date_gets_no_vote() {
    let mut server = Server::new(1, 3, &[1, 2]);

    let longer_but_older = EntryId { term: 1, index: 9 };
    let replies = server.receive(2, 3, request_vote(longer_but_older));
    assert_eq!(replies, []);

    let shorter = EntryId { term: 2, index: 1 };
    let replies = server.receive(2, 3, request_vote(shorter));
    assert_eq!(replies, []);

    let same_log = EntryId { term: 2, index: 2 };
    let replies = server.receive(2, 3, request_vote(same_log));
    assert_eq!(replies, [Body::VoteGranted]);
}

#[test]
fn half_of_the_votes_is_not_a_majority() {
    let mut server = Server::new(1, 4, &[]);
    let term = server.start_election();

    server.receive(2, term, Body::VoteGranted);
    assert!(!server.is_leader(), "with its own vote, it has two of four");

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
    let second_term = server.start_election();
    assert_eq!(second_term, term + 1);

    server.receive(2, term, Body::VoteGranted);
    assert!(!server.is_leader(), "the vote is from an earlier term");

    // A request from a later term turns the candidate into a follower.
    let replies = server.receive(3, term + 2, request_vote(START));
    assert_eq!(replies, [Body::VoteGranted]);
    server.receive(2, term + 2, Body::VoteGranted);
    assert!(!server.is_leader(), "a follower does not count votes");
}

#[test]
fn a_candidate_follows_the_winner_of_its_term() {
    let mut server = Server::new(1, 3, &[]);
    let term = server.start_election();

    let replies = server.receive(2, term, append(START, &[], 0));
    assert_eq!(replies, [accepted(0)]);

    // This vote would have completed its majority.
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
        // The shortest election timeout is 10 ticks.
        for _ in 0..9 {
            let sent = server.tick();
            assert_eq!(sent, []);
        }
    }
}

#[test]
fn a_refused_vote_does_not_reset_the_election_timer() {
    let mut server = Server::new(1, 3, &[1]);
    server.tick();
    let ticks_left = server.node.ticks_until_election();

    for term in 2..20 {
        let replies = server.receive(2, term, request_vote(START));
        assert_eq!(replies, [], "the candidate's log is empty");
        assert_eq!(server.node.ticks_until_election(), ticks_left);
    }
}

#[test]
fn a_stale_leader_is_rejected_and_steps_down() {
    let rejection = Body::Rejected { next_index: 2 };

    // The follower is in term 5, and the request is from term 4.
    let mut follower = Server::new(1, 3, &[5]);
    let replies = follower.receive(2, 4, append(START, &[4], 1));
    assert_eq!(replies, vec![rejection.clone()]);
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

    let replies = first.receive(2, 1, accepted(0));
    assert_eq!(replies, vec![rejection.clone()], "term 1 is older than term 2");

    let replies = second.receive(1, 2, rejection.clone());
    assert_eq!(replies, vec![rejection.clone()], "term 2 is older than term 3");

    let replies = first.receive(2, 3, rejection);
    assert_eq!(replies, []);
}

/// The leader cannot tell this rejection from one that answers its latest `AppendEntries`.
#[test]
fn the_rejection_of_a_stale_message_only_makes_a_leader_send_entries_again() {
    let mut leader = Server::new(1, 3, &[1]);
    let term = leader.win_election([3]);

    // The follower learns of the leader's term, and then rejects a message from the term before.
    let mut follower = Server::new(2, 3, &[]);
    follower.receive(1, term, request_vote(START));
    let rejection = follower.receive(1, term - 1, Body::VoteGranted).remove(0);

    // The rejection is delayed until the follower has stored both entries.
    leader.node.propose(0).unwrap();
    leader.flush();
    let all_entries = append(START, &[1, term], 2);
    follower.receive(1, term, all_entries.clone());
    leader.receive(2, term, accepted(2));

    let replies = leader.receive(2, term, rejection);
    assert_eq!(replies, []);
    let heartbeat = leader.tick().remove(0);
    assert_eq!(heartbeat.body, all_entries);

    let replies = follower.receive(1, term, all_entries);
    assert_eq!(replies, [accepted(2)]);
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

            let next_follower = copies + 1;
            server.receive(next_follower, term, accepted(1));
        }
    }
}

/// This is Figure 8 of the paper from the leader's point of view. Such an entry can still be
/// overwritten, however many nodes have it.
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

    // The leader has committed two entries, but this heartbeat confirms only the first.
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

    // Only two of the three entries are committed. Every command in these tests is 0.
    server.receive(2, 2, append(START, &[1, 2, 2], 2));

    assert_eq!(server.node.next_to_apply(), Some((EntryId { term: 1, index: 1 }, 0)));
    assert_eq!(server.node.next_to_apply(), Some((EntryId { term: 2, index: 2 }, 0)));
    assert_eq!(server.node.next_to_apply(), None);
}

#[test]
fn a_delayed_request_does_not_truncate_the_log() {
    let mut server = Server::new(1, 3, &[]);
    server.receive(2, 1, append(START, &[1, 1, 1], 0));

    let replies = server.receive(2, 1, append(START, &[1], 0));

    assert_eq!(replies, [accepted(1)]);
    assert_eq!(server.saved_log(), [1, 1, 1]);
}

#[test]
fn a_delayed_reply_does_not_lower_match_index() {
    let mut server = Server::new(1, 5, &[]);
    let term = server.win_election([2, 3]);
    server.node.propose(1).unwrap();
    server.node.propose(2).unwrap();

    // The replies of node 2 arrive in the wrong order. It must still count towards the majority.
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

    // The first request is rejected, which skips all entries of term 2. The second is accepted.
    for _ in 0..2 {
        let request = leader.tick().into_iter().find(|message| message.to == 2).unwrap();
        for reply in follower.receive(1, term, request.body) {
            leader.receive(2, term, reply);
        }
    }
    assert_eq!(follower.saved_log(), leader.saved_log());

    // The repaired log survives a restart.
    follower.restart();
    let heartbeat = append(EntryId { term: 4, index: 5 }, &[], 0);
    let replies = follower.receive(1, term, heartbeat);
    assert_eq!(replies, [accepted(5)]);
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
    let sent = server.flush();
    assert_eq!(sent.len(), 1);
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
