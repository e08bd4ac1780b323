//! Bugs in the log and in commits: 1, 2, 4, 5, 8, 12, 14, 18, 19, 20 and 25.

use std::sync::Arc;

use raft_cluster::message::Answer;
use raft_cluster::{Config, Error, Stored, Term};

use crate::cluster::Cluster;
use crate::test_node::{TestNode, append, at, command, disk, heartbeat, ms, snapshot};

/// Bug 1: a reply that was late, or from an earlier term, moved the leader's view of a peer
/// backwards (seed document 002, last paragraph).
#[test]
fn a_late_reply_does_not_lower_the_match_index() {
    let mut node = TestNode::leader(3);
    node.propose("work");
    let late = node.expect_request(2);
    node.propose("more");
    for _ in 0..4 {
        node.advance(ms(49));
        node.accept_all(&[3]);
    }

    // The first append counts as lost by now, but its reply still arrives.
    node.accept_all(&[2]);
    assert_eq!(node.matched(2), Some(3));
    node.accept(2, &late);
    node.reply(2, &late, Answer::Differs(1));
    assert_eq!(node.matched(2), Some(3));
    assert_eq!(node.next_request(2), None);

    // The same node becomes the leader of a later term, and must ignore the old reply.
    node.handle(3, heartbeat(2));
    node.become_leader();
    node.accept(2, &late);
    assert_eq!(node.matched(2), Some(0), "the request is from an earlier term");
}

/// Bug 2: an entry of an earlier term was committed because a majority had stored it (figure 8).
#[test]
fn an_old_entry_is_not_committed_by_counting() {
    let mut node = TestNode::with_disk(3, disk(2, &[1, 2]));
    node.become_leader();
    for peer in [2, 3] {
        let mut sent = node.expect_request(peer);
        sent.truncate(0);
        node.accept(peer, &sent);
    }
    assert_eq!(node.matched(2), Some(2));
    assert_eq!(node.matched(3), Some(2));
    assert_eq!(node.core.commit(), 0, "all three have (2, 2)");
}

/// Bug 4: an older, shorter message truncated entries that a newer one had delivered, even
/// committed ones (openraft 9540c904). Only a conflict may truncate the log.
#[test]
fn a_late_shorter_append_truncates_nothing() {
    let mut node = TestNode::new(3);
    node.handle(2, append(1, at(0, 0), &[1, 1, 1], 3));
    for late in [append(1, at(0, 0), &[1], 1), append(1, at(1, 1), &[1], 0), heartbeat(1)] {
        assert_eq!(node.handle(2, late).answer, Answer::Yes);
        assert_eq!(node.terms(), vec![1, 1, 1]);
        assert_eq!(node.core.commit(), 3);
        assert_eq!(node.start_save(), None);
    }
    assert_eq!(node.try_receive(3, append(2, at(1, 1), &[2], 3)), None, "(1, 2) is committed");
    assert_eq!(node.terms(), vec![1, 1, 1]);
    assert_eq!(node.core.term(), 1);
}

/// Bug 5: the previous entry had been compacted, which was treated as a conflict, and the follower
/// discarded its log (openraft #511, databend #7112).
#[test]
fn an_append_that_starts_before_the_snapshot_is_accepted() {
    let stored = Stored { snapshot: Some(snapshot(at(2, 5), 4)), ..disk(2, &[2, 2]) };
    for (previous, terms) in [(at(1, 3), &[1, 2, 2][..]), (at(1, 1), &[1]), (at(2, 5), &[2, 2, 2])]
    {
        let mut node = TestNode::with_disk(3, stored.clone());
        assert_eq!(node.handle(2, append(2, previous, terms, 0)).answer, Answer::Yes, "{previous}");
        assert_eq!(node.core.log().base(), at(2, 5));
        assert!(node.terms().starts_with(&[2, 2]), "the log is still there");
    }
}

/// Bug 8: the leader of a single-node cluster acknowledged an entry before it was durable (etcd
/// #14370).
#[test]
fn a_single_node_commits_an_entry_only_when_it_is_durable() {
    let mut node = TestNode::new(1);
    node.become_leader();
    node.apply();
    node.propose("work");
    assert_eq!(node.core.commit(), 1);
    assert_eq!(node.apply(), None);
    let save = node.start_save().unwrap();
    assert_eq!(node.core.commit(), 1);
    node.finish_save(save);
    assert_eq!(node.core.commit(), 2);
    assert_eq!(node.apply(), Some(2));
}

/// Bug 8: entry 3 of term 1 is being written when entry 3 of term 2 replaces it. Durability must
/// therefore be tracked by save, and not by index.
#[test]
fn confirming_a_save_does_not_confirm_the_entry_that_replaced_it() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    let first = node.receive(2, append(1, at(1, 2), &[1], 0));
    let old = node.start_save().unwrap();
    node.receive(3, heartbeat(2));
    let new_term = node.start_save().unwrap();
    let second = node.receive(3, append(2, at(1, 2), &[2], 3));
    assert_eq!(node.terms(), vec![1, 1, 2]);
    assert_eq!(node.core.commit(), 3);
    node.finish_save(old);
    assert_eq!(node.apply(), None, "the term in which it learned of the commit is not durable");
    node.finish_save(new_term);
    assert_eq!(node.apply(), Some(2), "(2, 3) is committed, but not durable here");
    assert!(node.answer(first).is_some() && node.answer(second).is_none());
    node.flush();
    assert_eq!(node.answer(second), Some(Answer::Yes));
    assert_eq!(node.apply(), Some(3));
    let on_disk: Vec<_> = node.disk.entries.iter().map(|entry| entry.term).collect();
    assert_eq!(on_disk, [1, 1, 2]);
}

/// Bug 8: the log is truncated while a save is in progress, and the later save is confirmed first.
#[test]
fn confirming_a_save_also_confirms_all_earlier_ones() {
    let mut node = TestNode::with_disk(3, disk(1, &[1]));
    node.receive(2, append(1, at(1, 1), &[1, 1, 1], 0));
    let earlier = node.start_save().unwrap();
    node.receive(3, append(2, at(1, 2), &[2], 3));
    let later = node.start_save().unwrap();
    assert_eq!(later.tail.as_ref().map(|tail| tail.from), Some(3));

    let earlier_seq = earlier.seq;
    let later_seq = later.seq;
    node.disk.apply(earlier);
    node.disk.apply(later);
    node.core.saved(ms(0), later_seq);
    assert_eq!(node.apply(), Some(3));
    node.core.saved(ms(0), earlier_seq);
    assert_eq!(node.disk.entries.len(), 3);
}

/// Bug 12: the leader went back one entry at a time (MIT's backup test, with 50 conflicting
/// entries).
#[test]
fn log_repair_takes_one_request_per_conflicting_term() {
    let follower: Vec<Term> = [[2; 50], [3; 50]].concat();
    let leader: Vec<Term> = [vec![1; 10], vec![4; 90], vec![5; 50]].concat();
    let mut cluster = Cluster::new(3);
    for (id, terms) in [(1, &leader[..]), (2, &follower), (3, &[])] {
        let config = Config::new(id, 1..=3).unwrap();
        cluster.start(config, disk(5, terms));
    }
    let before = cluster.requests;
    cluster.elect(1);
    let last = cluster.core(1).log().last();
    assert_eq!(cluster.core(2).log().last(), last);
    // Each follower gets a pre-vote, a vote, the new entry and the missing entries. Finding the
    // conflict takes two more requests for node 2, and one more for node 3.
    let requests = cluster.requests - before;
    assert!(requests <= 11, "{requests} requests");
}

/// Bug 14: a message that was never answered stayed in flight, and blocked replication to that peer
/// forever (etcd PR #14633).
#[test]
fn an_unanswered_append_is_repeated_after_an_election_timeout() {
    let mut node = TestNode::leader(3);
    node.propose("work");
    let sent = node.expect_request(2);
    node.propose("more");
    for _ in 0..3 {
        let requests = node.all_requests(2);
        assert!(requests.iter().all(|sent| sent.append().entries.is_empty()), "only heartbeats");
        node.advance(ms(50));
        node.accept_all(&[3]);
    }
    node.advance(ms(1));
    let again = node.all_requests(2).pop().unwrap();
    assert_eq!(again.append().previous, sent.append().previous);
    assert_eq!(again.append().entries.len(), 2);
}

/// Bug 18: a follower accepted entries after a gap, or the leader continued after it (`LogCabin`
/// #97).
#[test]
fn a_lost_append_leaves_no_gap() {
    let mut cluster = Cluster::led_by_node_1();
    for round in 0..5 {
        cluster.core(1).propose(command(&round.to_string())).unwrap();
        cluster.send_all();
        if round == 2 {
            cluster.in_flight.clear();
        }
        cluster.run(ms(1));
    }
    cluster.run(ms(200));
    let last = cluster.core(1).log().last();
    assert_eq!(cluster.core(2).log().last(), last);
    assert_eq!(cluster.core(3).log().last(), last);
}

/// Bug 19: the log grew until the leader ran out of memory (release notes of raft-rs 0.6).
#[test]
fn a_leader_without_a_majority_limits_its_uncommitted_entries() {
    let mut node = TestNode::with_config(3, Stored::default(), |config| {
        config.uncommitted = 10_000;
    });
    node.become_leader_and_replicate();
    let before = node.core.log().last().index;

    let error = loop {
        let proposed = node.core.propose(command("work"));
        if let Err(error) = proposed {
            break error;
        }
    };

    assert_eq!(error, Error::Full);
    let log = node.core.log();
    let last = log.last().index;
    let entry_bytes = log.entry(last).unwrap().size();
    let uncommitted = log.bytes(before, last);
    assert!(uncommitted.abs_diff(10_000) <= entry_bytes, "{uncommitted} bytes are uncommitted");
}

/// Bug 19: a command that does not fit into a message would block all later ones.
#[test]
fn a_command_above_the_limit_on_uncommitted_entries_is_rejected() {
    let mut node = TestNode::with_config(3, Stored::default(), |config| {
        config.uncommitted = 10_000;
    });
    node.become_leader_and_replicate();

    let proposed = node.core.propose(Arc::from(vec![0; 10_001]));

    assert_eq!(proposed, Err(Error::TooLong(10_001)));
}

/// Bug 20: a client may only retry a command that has certainly failed (dissertation, 6.3). That is
/// known once another entry is committed at its index. Until then, another leader can restore it.
#[test]
fn a_truncated_entry_can_still_be_committed() {
    let mut node = TestNode::leader(3);
    let proposal = node.propose("once");
    node.flush();
    node.handle(2, append(2, at(1, 1), &[2], 1));
    assert_eq!(node.terms(), vec![1, 2], "index 2 is still undecided");
    assert_eq!(node.apply(), Some(1));
    node.handle(3, append(3, at(1, 1), &[1, 3], 3));
    assert_eq!(node.core.log().position(2), Some(proposal));
    assert_eq!(node.apply(), Some(3));
}

/// Bug 25: a follower committed up to the end of its own log, which contained another leader's
/// entries (seed document 004, 2.4).
#[test]
fn a_follower_commits_no_entry_that_its_leader_did_not_send() {
    let mut node = TestNode::with_disk(3, disk(2, &[1, 2, 2]));
    node.handle(3, append(3, at(1, 1), &[], 3));
    assert_eq!(node.core.commit(), 1);
    assert_eq!(node.apply(), Some(1));
}
