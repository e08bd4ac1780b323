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
const FOLLOWERS: [(&str, &[Term]); 6] = [
    ("a", &[1, 1, 1, 4, 4, 5, 5, 6, 6]),
    ("b", &[1, 1, 1, 4]),
    ("c", &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6]),
    ("d", &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7]),
    ("e", &[1, 1, 1, 4, 4, 4, 4]),
    ("f", &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3]),
];

#[test]
fn every_follower_of_figure_7_is_repaired_within_three_messages() {
    let mut leader = log(&LEADER);
    leader.push(entry(8));
    for ((name, follower), expected) in FOLLOWERS.into_iter().zip([2, 2, 2, 2, 3, 3]) {
        let mut follower = log(follower);
        assert_eq!(repair(&leader, &mut follower), expected, "follower {name}");
        assert_eq!(terms(&follower), terms(&leader), "follower {name}");
    }
}

#[test]
fn a_compacted_log_keeps_its_membership() {
    let mut log = log(&[1]);
    let four_voters = log.membership().simple(&[Change::Voter(4)]).unwrap();
    log.push(Entry { term: 1, payload: Payload::Membership(Arc::new(four_voters.clone())) });
    log.push(entry(1));
    log.compact(2, 0);
    assert_eq!((**log.membership()).clone(), four_voters);
    log.append(at(1, 2), vec![entry(2)], 2).unwrap();
    assert_eq!((**log.membership()).clone(), four_voters, "only later entries were truncated");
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
    assert_eq!(batch_length(&log, 1, 150), Some(2));
    assert_eq!(batch_length(&log, 1, 10_000), Some(4));
    assert_eq!(batch_length(&log, 3, 1), Some(1));
    assert_eq!(batch_length(&log, 5, 1), Some(0), "nothing is there yet");
    log.compact(2, 0);
    assert_eq!(batch_length(&log, 2, 1), None);
    assert_eq!(batch_length(&log, 3, 1), Some(1));
}

/// Generates two logs that Raft can produce: a common prefix, followed by the entries of different
/// leaders.
fn two_logs() -> impl Strategy<Value = (Vec<Term>, Vec<Term>)> {
    let suffix = || prop::collection::vec(1_u64..4, 0..8);
    let prefix = prop::collection::vec(0_u64..2, 0..6);
    (prefix, suffix(), suffix()).prop_map(|(prefix_steps, odd_steps, even_steps)| {
        let mut prefix = Vec::new();
        let mut term = 1;
        for step in prefix_steps {
            term += step;
            prefix.push(term);
        }
        // One log continues in odd terms and the other in even ones, so they never match again.
        (extend(&prefix, &odd_steps, 1), extend(&prefix, &even_steps, 2))
    })
}

/// Appends one term per step. Each is rounded down to an even number, and then increased by `offset`.
fn extend(prefix: &[Term], steps: &[Term], offset: Term) -> Vec<Term> {
    let mut terms = prefix.to_vec();
    let mut term = prefix.last().unwrap_or(&1) + 1;
    for step in steps {
        term = (term + step) / 2 * 2 + offset;
        terms.push(term);
    }
    terms
}

proptest! {
    #[test]
    fn any_follower_is_repaired_with_one_message_per_term((ours, theirs) in two_logs()) {
        let mut leader = log(&ours);
        leader.push(entry(100));
        let mut follower = log(&theirs);
        let mut their_terms = theirs;
        their_terms.dedup();
        let messages = repair(&leader, &mut follower);
        prop_assert_eq!(terms(&follower), terms(&leader));
        prop_assert!(messages <= their_terms.len() + 2, "{} messages", messages);
    }
}
