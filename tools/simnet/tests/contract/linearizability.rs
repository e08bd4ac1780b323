//! Which histories the checker accepts, and which it rejects.
//!
//! The object is a register that starts at 0. `write(1, 9, 5)` is a write of 5 that is called at
//! time 1 and answered at time 9, and `read(1, 9, 5)` is a read that returns 5.

use std::time::Duration;

use simnet::linearizability::{History, Model, Operation, Verdict};
use simnet::{Rng, seeds};

#[derive(Debug, Clone, Copy)]
enum Op {
    /// Answers with the value that it wrote.
    Write(u64),
    Read,
}

type Call = Operation<Op, u64>;

struct Register;

impl Model for Register {
    type State = u64;
    type Op = Op;
    type Answer = u64;

    fn initial_state(&self) -> u64 {
        0
    }

    fn step(&self, state: &u64, op: &Op, answer: Option<&u64>) -> Option<u64> {
        let next = match op {
            Op::Write(value) => *value,
            Op::Read => *state,
        };
        answer.is_none_or(|answer| *answer == next).then_some(next)
    }
}

fn unanswered(called: u64, op: Op) -> Call {
    Operation { op, called: Duration::from_micros(called), answered: None }
}

fn write(called: u64, answered: u64, value: u64) -> Call {
    let answered = Some((Duration::from_micros(answered), value));
    Operation { answered, ..unanswered(called, Op::Write(value)) }
}

fn read(called: u64, answered: u64, value: u64) -> Call {
    Operation { op: Op::Read, ..write(called, answered, value) }
}

fn is_linearizable(calls: &[Call]) -> bool {
    History::from(calls.to_vec()).check(&Register, 1_000_000).is_linearizable()
}

#[test]
fn overlapping_operations_can_take_effect_in_either_order() {
    for value in [1, 2] {
        assert!(is_linearizable(&[write(1, 9, 1), write(2, 8, 2), read(10, 11, value)]));
    }
}

#[test]
fn a_write_that_one_read_has_seen_is_visible_to_later_reads() {
    assert!(!is_linearizable(&[write(1, 20, 1), read(2, 3, 1), read(4, 5, 0)]));
}

#[test]
fn a_stale_read_is_rejected_and_identified() {
    let history = History::from(vec![write(1, 2, 1), write(3, 4, 2), read(5, 6, 1), read(7, 8, 2)]);
    let violation = Verdict::Violation { longest: vec![0, 1], stuck: 2 };
    assert_eq!(history.check(&Register, 1_000), violation);
}

/// Returns whether two successive reads may see these values after an unanswered write of 7.
fn reads_may_see(first: u64, second: u64) -> bool {
    is_linearizable(&[unanswered(1, Op::Write(7)), read(10, 15, first), read(20, 25, second)])
}

#[test]
fn an_unanswered_write_takes_effect_after_its_call_or_never() {
    assert!(reads_may_see(7, 7), "it may take effect before both reads");
    assert!(reads_may_see(0, 7), "it may take effect between them");
    assert!(reads_may_see(0, 0), "it may never take effect");
    assert!(!reads_may_see(7, 0), "it cannot be undone");
}

#[test]
fn an_unanswered_write_is_not_visible_before_its_call() {
    assert!(!is_linearizable(&[read(1, 2, 7), unanswered(3, Op::Write(7))]));
}

#[test]
fn the_check_gives_up_after_the_given_number_of_steps() {
    // No write explains the read, but the search must try every subset of the writes to find that.
    let mut calls: Vec<Call> = (1..=20).map(|value| write(value, 100, value)).collect();
    calls.push(read(101, 102, 999));
    assert_eq!(History::from(calls).check(&Register, 10_000), Verdict::GaveUp);
}

#[test]
fn a_history_can_be_split_by_key() {
    let history = History::from(vec![write(1, 2, 4), read(3, 4, 4), write(5, 6, 6)]);
    let parts = history.by_key(|op| matches!(op, Op::Read));
    assert_eq!(parts[&false].operations().len(), 2);
    assert_eq!(parts[&true].operations().len(), 1);
}

/// Applies the definition directly, by trying every call that may come next.
fn brute_force(calls: &[Call], state: u64) -> bool {
    let answer_times = calls.iter().filter_map(|call| call.answered).map(|(time, _)| time);
    let Some(first_answer) = answer_times.min() else { return true };
    calls.iter().enumerate().any(|(index, call)| {
        if call.called > first_answer {
            return false;
        }
        let answer = call.answered.as_ref().map(|(_, answer)| answer);
        let rest = [&calls[..index], &calls[index + 1..]].concat();
        Register.step(&state, &call.op, answer).is_some_and(|state| brute_force(&rest, state))
    })
}

/// Returns a read or a write of 1 or 2, of which 15% are never answered.
fn random_call(rng: &mut Rng, called: u64) -> Call {
    let value = 1 + rng.below(2);
    let is_answered = !rng.chance(150);
    let answered_at = if is_answered { Some(called + 1 + rng.below(40)) } else { None };
    let op = if rng.chance(500) { Op::Write(value) } else { Op::Read };
    let answered = answered_at.map(|time| (Duration::from_micros(time), value));
    Operation { answered, ..unanswered(called, op) }
}

#[test]
fn the_check_agrees_with_a_brute_force_search() {
    let mut accepted = 0;
    let runs = seeds(3_000, |seed| {
        let mut rng = Rng::new(seed);
        let calls: Vec<Call> = (0..7).map(|index| random_call(&mut rng, 10 * index + 1)).collect();
        let expected = brute_force(&calls, 0);
        assert_eq!(is_linearizable(&calls), expected, "{calls:?}");
        accepted += u64::from(expected);
    });
    // Both verdicts must be common, or the comparison proves little. A shortened run may lack one.
    if runs >= 3_000 {
        assert!(accepted > 300 && runs - accepted > 300, "{accepted} of {runs} were accepted");
    }
}
