//! What is on its way to a peer, and what waits.

use raft_cluster::Stored;
use raft_cluster::message::{Answer, Request};

use crate::solo::{Sent, Solo, carried, ms};

/// Entries take 100 bytes each, and a message holds 3.
fn leader() -> Solo {
    let mut solo = Solo::with(3, Stored::default(), |mut config| {
        config.batch = 300;
        config
    });
    solo.rule();
    solo
}

fn propose(solo: &mut Solo, entries: usize) {
    for _ in 0..entries {
        solo.core.propose([0; 36].into()).expect("it leads");
    }
    solo.save();
}

fn lengths(sent: &[Sent]) -> Vec<usize> {
    sent.iter().map(|sent| carried(sent).1.len()).collect()
}

#[test]
fn what_comes_while_a_message_is_on_its_way_goes_together_in_the_next() {
    let mut solo = leader();
    propose(&mut solo, 1);
    let mut sent = solo.sent(2);
    for expected in [&[1][..], &[3], &[2], &[]] {
        assert_eq!(lengths(&sent), expected);
        if expected == [1] {
            propose(&mut solo, 5);
        }
        assert_eq!(solo.next(2), None);
        for sent in &sent {
            solo.agree(2, sent);
        }
        sent = solo.sent(2);
    }
    assert_eq!(solo.matched(2), Some(7));
}

/// A heartbeat goes beside entries that wait for the peer's disk.
#[test]
fn a_heartbeat_waits_for_no_entries() {
    let mut solo = leader();
    propose(&mut solo, 1);
    assert_eq!(lengths(&solo.sent(2)), [1]);
    solo.pass(ms(50));
    assert_eq!(lengths(&solo.sent(2)), [0]);
}

#[test]
fn one_entry_always_goes() {
    let mut solo = leader();
    solo.core.propose([0; 5000].into()).expect("nothing else waits");
    propose(&mut solo, 1);
    assert_eq!(lengths(&solo.sent(2)), [1]);
}

/// Whoever cannot be reached is asked the same again, and not at once.
#[test]
fn what_was_lost_is_sent_again() {
    let mut solo = leader();
    propose(&mut solo, 3);
    let sent = solo.next(2).expect("there are entries");
    solo.core.on_lost(solo.now, 2, sent.0);
    assert_eq!(solo.next(2), None);
    solo.pass(ms(26));
    assert_eq!(solo.next(2).expect("it was lost").1, sent.1);
}

/// What a peer acknowledged is never sent to it again in the same term, whatever comes late.
#[test]
fn acknowledged_entries_are_not_sent_again() {
    let mut solo = leader();
    propose(&mut solo, 3);
    let sent = solo.next(2).expect("there are entries");
    solo.agree(2, &sent);
    solo.reply(2, &sent, Answer::Differs(1));
    assert_eq!((solo.matched(2), solo.next(2)), (Some(4), None));
}

#[test]
fn a_commit_is_announced_once_without_waiting_for_a_heartbeat_if_configured() {
    for announce_commits in [false, true] {
        let mut solo = Solo::with(3, Stored::default(), |mut config| {
            config.announce_commits = announce_commits;
            config
        });
        solo.rule();
        propose(&mut solo, 1);
        let mut announced = Vec::new();
        for _ in 0..5 {
            for sent in solo.sent(2) {
                solo.agree(2, &sent);
                let Request::Append(append) = sent.1 else { panic!("{sent:?}") };
                announced.push(append.commit);
            }
        }
        let count = announced.iter().filter(|commit| **commit == solo.core.commit()).count();
        assert_eq!(count, usize::from(announce_commits));
    }
}
