//! Rows about the log and what is committed: 1, 2, 4, 5, 8, 12, 14, 18, 19, 20, 25.

use std::sync::Arc;

use raft_cluster::message::{Answer, Asked};
use raft_cluster::net::Options;
use raft_cluster::{Config, Error, Stored, Term};

use crate::cluster::Cluster;
use crate::solo::{Solo, append, at, beat, carried, command, disk, ms, snapshot};

/// Row 1: an answer that was late, or of an earlier term, turned the leader's view of a peer back (seed
/// 002, last paragraph). It is read beside its question, and what a peer has only grows.
#[test]
fn a_late_answer_turns_nothing_back() {
    let mut solo = Solo::new(3);
    solo.rule();
    solo.propose("work");
    let late = solo.next(2).expect("there is an entry");
    solo.propose("more");
    for _ in 0..4 {
        solo.pass(ms(49));
        solo.obey(&[3]);
    }
    // By now the first is taken for lost, and has come all the same.
    solo.obey(&[2]);
    assert_eq!(solo.matched(2), Some(3));
    solo.agree(2, &late);
    solo.reply(2, &late, Answer::Differs(1));
    assert_eq!((solo.matched(2), solo.next(2)), (Some(3), None));
    // The same node leads again in a later term: what it knew of the peer is gone, and so are answers.
    solo.ask(3, beat(2));
    solo.lead();
    solo.agree(2, &late);
    assert_eq!(solo.matched(2), Some(0), "the question is of an earlier term");
}

/// Row 2: an entry of an earlier term was committed because a majority had it (paper, figure 8).
#[test]
fn an_old_entry_is_not_committed_by_counting() {
    let mut solo = Solo::with(3, disk(2, &[1, 2]), |config| config);
    solo.lead();
    for peer in [2, 3] {
        let mut sent = solo.next(peer).expect("a new leader asks");
        let Asked::Append { length, .. } = &mut sent.0.asked else { panic!("{:?}", sent.1) };
        *length = 0;
        solo.agree(peer, &sent);
    }
    assert_eq!((solo.matched(2), solo.matched(3)), (Some(2), Some(2)));
    assert_eq!(solo.core.commit(), 0, "all three have (2, 2)");
}

/// Row 4: an older, shorter message cut off what a newer one had brought, and what was committed
/// (openraft 9540c904). Only at the first conflict is anything cut, and never what is committed.
#[test]
fn a_late_shorter_append_cuts_nothing_off() {
    let mut solo = Solo::new(3);
    solo.ask(2, append(1, at(0, 0), &[1, 1, 1], 3));
    for late in [append(1, at(0, 0), &[1], 1), append(1, at(1, 1), &[1], 0), beat(1)] {
        assert_eq!(solo.ask(2, late).answer, Answer::Yes);
        assert_eq!((solo.terms(), solo.core.commit()), (vec![1, 1, 1], 3));
        assert_eq!(solo.take(), None);
    }
    assert_eq!(solo.hear(3, append(2, at(1, 1), &[2], 3)), None, "(1, 2) is committed");
    assert_eq!((solo.terms(), solo.core.term()), (vec![1, 1, 1], 1));
}

/// Row 5: the entry before the message was compacted already, taken for a conflict, and the follower's
/// log thrown away (openraft #511, databend #7112).
#[test]
fn an_append_from_before_the_snapshot_fits() {
    let stored = Stored { snapshot: Some(snapshot(at(2, 5), 4)), ..disk(2, &[2, 2]) };
    for (previous, terms) in [(at(1, 3), &[1, 2, 2][..]), (at(1, 1), &[1]), (at(2, 5), &[2, 2, 2])]
    {
        let mut solo = Solo::with(3, stored.clone(), |config| config);
        assert_eq!(solo.ask(2, append(2, previous, terms, 0)).answer, Answer::Yes, "{previous}");
        assert_eq!(solo.core.log().base(), at(2, 5));
        assert!(solo.terms().starts_with(&[2, 2]), "the log is still there");
    }
}

/// Row 8: acknowledged before it was durable (etcd #14370): the leader of one node counted itself
/// before its disk had the entry.
#[test]
fn a_node_alone_commits_nothing_before_its_disk_has_it() {
    let mut solo = Solo::new(1);
    solo.lead();
    solo.apply();
    solo.propose("work");
    assert_eq!((solo.core.commit(), solo.apply()), (1, None));
    let save = solo.take().expect("the entry");
    assert_eq!(solo.core.commit(), 1);
    solo.keep(save);
    assert_eq!((solo.core.commit(), solo.apply()), (2, Some(2)));
}

/// Row 8: durability goes by the number of the save. Entry 3 of term 1 is being written when entry 3 of
/// term 2 takes its place: the word about the first says nothing about the second.
#[test]
fn the_word_about_a_write_says_nothing_of_what_took_its_place() {
    let mut solo = Solo::with(3, disk(1, &[1, 1]), |config| config);
    let first = solo.hear(2, append(1, at(1, 2), &[1], 0)).expect("it is good");
    let old = solo.take().expect("(1, 3)");
    let second = solo.hear(3, append(2, at(1, 2), &[2], 3)).expect("it is good");
    assert_eq!((solo.terms(), solo.core.commit()), (vec![1, 1, 2], 3));
    solo.keep(old);
    assert_eq!(solo.apply(), Some(2), "(2, 3) is committed, and not on this disk");
    assert!(solo.answer(first).is_some() && solo.answer(second).is_none());
    solo.save();
    assert_eq!(solo.answer(second).map(|reply| reply.answer), Some(Answer::Yes));
    assert_eq!(solo.apply(), Some(3));
    let kept: Vec<_> = solo.disk.entries.iter().map(|entry| entry.term).collect();
    assert_eq!(kept, [1, 1, 2]);
}

/// Row 8, cut between taken and saved, and the other way round: the later save is safe first.
#[test]
fn a_word_vouches_for_all_saves_before_it() {
    let mut solo = Solo::with(3, disk(1, &[1]), |config| config);
    solo.hear(2, append(1, at(1, 1), &[1, 1, 1], 0)).expect("it is good");
    let one = solo.take().expect("three entries");
    solo.hear(3, append(2, at(1, 2), &[2], 3)).expect("it is good");
    let two = solo.take().expect("what takes their place");
    assert_eq!(two.tail.as_ref().map(|tail| tail.from), Some(3));
    let (first, last) = (one.seq, two.seq);
    solo.disk.apply(one);
    solo.disk.apply(two);
    solo.core.saved(ms(0), last);
    assert_eq!(solo.apply(), Some(3));
    solo.core.saved(ms(0), first);
    assert_eq!(solo.disk.entries.len(), 3);
}

/// Row 12: the leader went back one entry at a time (MIT backup case: 50 conflicting entries). One
/// question for each term that differs, and one more.
#[test]
fn backing_up_takes_a_question_for_each_term() {
    let follower: Vec<Term> = [[2; 50], [3; 50]].concat();
    let leader: Vec<Term> = [vec![1; 10], vec![4; 90], vec![5; 50]].concat();
    let mut cluster = Cluster::new(3);
    for (id, terms) in [(1, &leader[..]), (2, &follower), (3, &[])] {
        let config = raft_cluster::Config::new(id, 1..=3).expect("the list is good");
        cluster.start(config, disk(5, terms));
    }
    let before = cluster.requests;
    cluster.elect(1);
    let last = cluster.core(1).log().last();
    assert_eq!(cluster.core(2).log().last(), last);
    // To each: would you, will you, the new entry, the entries; and 2 conflicts with the one, 1 with the
    // other.
    let requests = cluster.requests - before;
    assert!(requests <= 11, "{requests} requests");
}

/// Row 14: a message whose answer never came held its place for ever, and the peer was paused (etcd PR
/// #14633). After an election's time it counts as lost.
#[test]
fn a_peer_is_not_paused_for_ever() {
    let mut solo = Solo::new(3);
    solo.rule();
    solo.propose("work");
    let sent = solo.next(2).expect("there is an entry");
    solo.propose("more");
    for _ in 0..3 {
        assert!(solo.sent(2).iter().all(|sent| carried(sent).1.is_empty()), "a heartbeat at most");
        solo.pass(ms(50));
        solo.obey(&[3]);
    }
    solo.pass(ms(1));
    let again = solo.sent(2).pop().expect("time");
    assert_eq!((carried(&again).0, carried(&again).1.len()), (carried(&sent).0, 2));
}

/// Row 18: entries behind a gap were taken, or the leader went on behind it (`LogCabin` #97).
#[test]
fn a_gap_is_filled() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.run(ms(100));
    for round in 0..5 {
        cluster.core(1).propose(command(&round.to_string())).expect("it leads");
        cluster.collect();
        if round == 2 {
            cluster.mail.clear();
        }
        cluster.run(ms(1));
    }
    cluster.run(ms(200));
    let last = cluster.core(1).log().last();
    assert_eq!((cluster.core(2).log().last(), cluster.core(3).log().last()), (last, last));
}

/// Row 19: without a majority the log grew until memory was gone (raft-rs 0.6 notes).
#[test]
fn a_leader_without_a_majority_stops_taking_commands() {
    let mut solo = Solo::with(3, Stored::default(), |mut config| {
        config.uncommitted = 10_000;
        config
    });
    solo.rule();
    let before = solo.core.log().last().index;
    let why = loop {
        if let Err(why) = solo.core.propose(command("a hundred bytes or so")) {
            break why;
        }
    };
    assert_eq!(why, Error::Full);
    assert!(solo.core.log().bytes(before, solo.core.log().last().index) < 10_100);
    assert!(solo.core.log().last().index > before + 90);
    // One that no message holds would never get to the others, nor anything behind it.
    assert_eq!(solo.core.propose(Arc::from(vec![0; 10_001])), Err(Error::TooLong(10_001)));
    let longest = Config::new(1, [1]).expect("it makes sense").uncommitted;
    assert!(longest + 1000 < Options::new(1, 1, 1).max_pending_bytes);
}

/// Row 20, the core's part: a client may send again what certainly was not done (dissertation, 6.3). That
/// is known only when another entry is committed in the place; what was merely cut off may still be brought
/// back by another leader. Sessions do the rest.
#[test]
fn what_was_cut_off_is_not_called_undone_too_early() {
    let mut solo = Solo::new(3);
    solo.rule();
    let proposal = solo.propose("once");
    solo.save();
    solo.ask(2, append(2, at(1, 1), &[2], 1));
    assert_eq!((solo.terms(), solo.apply()), (vec![1, 2], Some(1)), "no word of index 2");
    solo.ask(3, append(3, at(1, 1), &[1, 3], 3));
    assert_eq!(solo.core.log().position(2), Some(proposal));
    assert_eq!(solo.apply(), Some(3));
}

/// Row 25: a follower committed up to the end of its own log, where entries of another leader stood
/// (seed 004 2.4).
#[test]
fn a_follower_commits_no_entry_that_its_leader_did_not_send() {
    let mut solo = Solo::with(3, disk(2, &[1, 2, 2]), |config| config);
    solo.ask(3, append(3, at(1, 1), &[], 3));
    assert_eq!((solo.core.commit(), solo.apply()), (1, Some(1)));
}
