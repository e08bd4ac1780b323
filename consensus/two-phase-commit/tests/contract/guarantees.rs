//! The guarantees of a coordinator that does not crash. `schedules/world.rs` asserts the others.
//!
//! `main.rs` compiles this file once per variant. A bank starts with a balance of 100.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use parking_lot::Mutex;
use two_phase_commit::log::{Log, MemoryLog};
use two_phase_commit::protocol::Record;
use two_phase_commit::{CommitError, Operation, Participant, PrepareError};

use super::Coordinator;
use crate::support::{Bank, balances, new_bank};

fn open(banks: &[&Bank]) -> Coordinator {
    let participants = banks.iter().map(|bank| Arc::clone(bank) as _).collect();
    Coordinator::open(MemoryLog::default(), participants).unwrap()
}

fn aborted(participant: u64, reason: PrepareError) -> Result<(), CommitError> {
    Err(CommitError::Aborted { participant, reason })
}

#[test]
fn participants_are_prepared_in_the_order_of_their_ids_until_one_votes_no() {
    let banks = [3, 1, 4, 2].map(new_bank);
    let asked = Mutex::new(Vec::new());
    let operations = banks.each_ref().map(|bank| {
        Operation::new(&**bank, |_| {
            asked.lock().push(bank.id());
            if bank.id() == 3 { Err(PrepareError::VotedNo("no".into())) } else { Ok(()) }
        })
    });

    open(&banks.each_ref()).commit(operations).unwrap_err();
    assert_eq!(*asked.lock(), [1, 2, 3]);
}

#[test]
fn an_operation_that_panics_aborts_the_transaction() {
    let [one, two] = [1, 2].map(new_bank);
    let coordinator = open(&[&one, &two]);

    let panics = Operation::new(&*two, |_| panic!("on purpose"));
    let result = coordinator.commit([one.operation("-70"), panics]);

    assert_eq!(result, aborted(2, PrepareError::Failed("it panicked".into())));
    assert_eq!(balances([&one, &two]), [100, 100]);
}

#[test]
fn a_transaction_that_everyone_has_acknowledged_is_ended_in_the_log() {
    let bank = new_bank(1);
    let mut log = MemoryLog::default();
    let coordinator = Coordinator::open(log.clone(), vec![bank.clone()]).unwrap();
    coordinator.commit([bank.operation("1")]).unwrap();
    drop(coordinator);

    assert!(matches!(log.recover()[..], [_, Record::Committed(..), Record::Ended(_)]));
}

#[test]
fn a_coordinator_does_not_decide_the_transactions_of_another() {
    let [one, two] = [1, 2].map(new_bank);
    // Opening and dropping a coordinator runs one round of recovery, here while `one` is in doubt.
    let second_vote = Operation::new(&*two, |tx| {
        drop(open(&[&one]));
        two.prepare(tx, "70")
    });

    open(&[&one, &two]).commit([one.operation("-70"), second_vote]).unwrap();
    assert_eq!(balances([&one, &two]), [30, 170]);
}

#[test]
fn an_unknown_or_repeated_participant_aborts_before_anything_is_prepared() {
    let [known, unknown] = [1, 2].map(new_bank);
    let coordinator = open(&[&known]);
    let is_asked = AtomicBool::new(false);

    for (second, advice) in [(&known, "two operations"), (&unknown, "not passed to `open`")] {
        let first = Operation::new(&*known, |_| {
            is_asked.store(true, SeqCst);
            Ok(())
        });
        let error = coordinator.commit([first, second.operation("1")]).unwrap_err();
        assert!(error.to_string().contains(advice), "{error}");
    }
    assert!(!is_asked.load(SeqCst));
}

#[test]
fn two_participants_with_the_same_id_are_rejected() {
    let error =
        Coordinator::open(MemoryLog::default(), vec![new_bank(1), new_bank(1)]).unwrap_err();
    assert!(error.to_string().contains("same ID"), "{error}");
}
