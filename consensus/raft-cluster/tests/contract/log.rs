//! The log in memory: repairing a follower, compaction, and batches.

use std::sync::Arc;

use proptest::prelude::*;
use raft_cluster::Term;
use raft_cluster::log::{AppendError, Entry, Log, Payload};
use raft_cluster::membership::{Change, Membership};

use crate::test_node::at;

fn entry(term: Term) -> Entry {
    Entry { term, payload: Payload::Empty }
}

fn command(term: Term, size: usize) -> Entry {
    Entry { term, payload: Payload::Command(Arc::from(vec![7; size])) }
}

fn log(terms: &[Term]) -> Log {
    let mut log = Log::after(at(0, 0), Arc::new(Membership::new([1, 2, 3])));
    for term in terms {
        log.push(entry(*term));
    }
    log
}

fn terms(log: &Log) -> Vec<Term> {
    (log.base().index + 1..=log.last().index).map(|index| log.term(index).unwrap()).collect()
}

/// Replicates the leader's log to the follower, and returns the number of messages that it took.
fn repair(leader: &Log, follower: &mut Log) -> usize {
    let mut next = leader.last().index + 1;
    for messages in 1.. {
        let previous = at(leader.term(next - 1).unwrap(), next - 1);
        let entries = leader.batch(next, usize::MAX).unwrap();
        match follower.append(previous, entries, 0) {
            Ok(_) => return messages,
            Err(AppendError::Differs(earlier)) => {
                assert!(earlier < next, "no progress from {next} to {earlier}");
                next = earlier;
            }
            Err(AppendError::Committed) => panic!("nothing is committed"),
        }
    }
    unreachable!("the range is unbounded")
}

/// Figure 7 of the paper: the leader of term 8 and six followers.
const LEADER: [Term; 10] = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
const FOLLOWERS: [Follower; 6] = [
    // The first message is rejected, and the second continues from a matching entry.
    Follower { name: "a", terms: &[1, 1, 1, 4, 4, 5, 5, 6, 6], messages: 2 },
    Follower { name: "b", terms: &[1, 1, 1, 4], messages: 2 },
    Follower { name: "c", terms: &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6], messages: 2 },
    Follower { name: "d", terms: &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7], messages: 2 },
    // The second message hits a conflict too, so the leader has to go back by another term.
    Follower { name: "e", terms: &[1, 1, 1, 4, 4, 4, 4], messages: 3 },
    Follower { name: "f", terms: &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3], messages: 3 },
];

struct Follower {
    name: &'static str,
    terms: &'static [Term],
    /// How many messages it takes to repair its log.
    messages: usize,
}

#[test]
fn every_follower_of_figure_7_is_repaired_within_three_messages() {
    let mut leader = log(&LEADER);
    leader.push(entry(8));

    for follower in FOLLOWERS {
        let mut repaired = log(follower.terms);
        let messages = repair(&leader, &mut repaired);

        assert_eq!(messages, follower.messages, "follower {}", follower.name);
        assert_eq!(terms(&repaired), terms(&leader), "follower {}", follower.name);
    }
}

#[test]
fn a_compacted_log_keeps_its_membership() {
    let mut log = log(&[1]);
    let four_voters = log.membership().changed(Change::Voter(4)).unwrap();
    log.push(Entry { term: 1, payload: Payload::Membership(Arc::new(four_voters.clone())) });
    log.push(entry(1));

    log.compact(2, 0);
    assert_eq!(**log.membership(), four_voters);

    log.append(at(1, 2), vec![entry(2)], 2).unwrap();
    assert_eq!(**log.membership(), four_voters, "only later entries were truncated");

    log.compact(1, 0);
    assert_eq!(log.base(), at(1, 2), "the base never decreases");
}

#[test]
fn a_batch_contains_the_entries_that_fit_but_at_least_one() {
    let mut log = log(&[]);
    for size in [10, 10, 1000, 10] {
        log.push(command(1, size));
    }
    let batch_length = |log: &Log, from, bytes| log.batch(from, bytes).map(|batch| batch.len());
    let two_small_entries = 2 * command(1, 10).size();

    assert_eq!(batch_length(&log, 1, two_small_entries), Some(2));
    assert_eq!(batch_length(&log, 1, 10_000), Some(4));
    assert_eq!(batch_length(&log, 3, 1), Some(1));
    assert_eq!(batch_length(&log, 5, 1), Some(0), "nothing is there yet");

    log.compact(2, 0);
    assert_eq!(batch_length(&log, 2, 1), None, "the entry has been compacted");
    assert_eq!(batch_length(&log, 3, 1), Some(1));
}

/// Generates the terms of up to seven consecutive entries. Terms never decrease within a log.
fn terms_from(choices: &'static [Term]) -> impl Strategy<Value = Vec<Term>> {
    prop::collection::vec(prop::sample::select(choices), 0..8).prop_map(|mut terms| {
        terms.sort_unstable();
        terms
    })
}

proptest! {
    /// The logs share a prefix, and then continue with the entries of different leaders.
    #[test]
    fn any_follower_is_repaired_with_one_message_per_term(
        prefix in terms_from(&[1, 2, 3, 4]),
        leader_suffix in terms_from(&[5, 7, 9, 11, 13, 15]),
        follower_suffix in terms_from(&[6, 8, 10, 12, 14, 16]),
    ) {
        let mut leader = log(&[prefix.clone(), leader_suffix].concat());
        // The leader's own term is later than all others.
        leader.push(entry(17));
        let mut follower = log(&[prefix, follower_suffix].concat());
        let mut follower_terms = terms(&follower);
        follower_terms.dedup();

        let messages = repair(&leader, &mut follower);

        prop_assert_eq!(terms(&follower), terms(&leader));
        // The last message is accepted. The first may only find out that the log is too short.
        let rejected = messages - 1;
        prop_assert!(rejected <= 1 + follower_terms.len(), "{} messages", messages);
    }
}
