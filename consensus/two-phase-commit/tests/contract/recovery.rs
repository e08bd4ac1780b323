//! What happens when a log fails, and when a coordinator or a participant restarts.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//!
//! Clones of a `MemoryLog` share their records, so opening a clone simulates a restart. Each bank
//! starts with a balance of 100. A transaction is a list of participant IDs, each with the amount
//! to add there, and `transfer(amount)` moves money from participant 1 to participant 2.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use two_phase_commit::log::{DiskLog, Log, MemoryLog};
use two_phase_commit::{CommitError, Embedded, Outcome, Participant, Record, TxId};

use super::variant::Coordinator;
use crate::account::Account;
use crate::support::{
    Bank, Fail, FailingLog, LossyBank, PanickingLog, TIMEOUT, abort_reason, final_balances,
    new_bank, open_bank, participants, transfer, wait_until, wait_until_settled,
};

const TX: TxId = TxId { coordinator: 1, epoch: 1, number: 1 };

/// Leaves a transfer of 70 in doubt at both banks, and returns the coordinator's log.
fn fail_while_deciding(one: &Bank, two: &Bank, moment: Fail) -> MemoryLog {
    let log = MemoryLog::default();
    let failing = FailingLog::new(&log, moment);
    let coordinator = Coordinator::open(failing, participants(one, two)).unwrap();

    let result = coordinator.commit(transfer(70), TIMEOUT);
    assert_eq!(result, Err(CommitError::LogFailed));

    let next = coordinator.commit(transfer(1), TIMEOUT);
    assert_eq!(next, Err(CommitError::LogFailed), "no transaction may begin after the failure");
    log
}

#[test]
fn recovery_commits_a_transaction_only_if_its_commit_record_was_written() {
    for (moment, expected) in [(Fail::BeforeWrite, [100, 100]), (Fail::AfterWrite, [30, 170])] {
        let bank_logs = [MemoryLog::default(), MemoryLog::default()];
        let [one, two] = bank_logs.clone().map(open_bank);
        let log = fail_while_deciding(&one, &two, moment);

        // The banks restart too, and must remember their votes.
        let [one, two] = bank_logs.map(open_bank);
        assert_eq!(one.in_doubt().unwrap().len(), 1);
        assert_eq!(two.in_doubt().unwrap().len(), 1);

        let _coordinator = Coordinator::open(log, participants(&one, &two)).unwrap();
        assert_eq!(final_balances([&one, &two]), expected);
    }
}

#[test]
fn recovery_ends_a_transaction_that_every_participant_had_already_committed() {
    let log = MemoryLog::default();
    let commit_record = Record::Committed(TX, [1].into());
    log.append(&commit_record);

    // Recovery resends the commit before it asks what is in doubt, and the bank replies in order.
    // So by the time the next transaction commits, the old one has been acknowledged.
    let bank = LossyBank::new(&new_bank(), 0);
    let coordinator = Coordinator::open(log.clone(), vec![(1, bank.clone())]).unwrap();
    wait_until(|| bank.was_asked_for_in_doubt.load(SeqCst));
    coordinator.commit(vec![(1, "1".into())], TIMEOUT).unwrap();

    assert!(!log.records().unwrap().contains(&commit_record));
}

#[test]
fn a_commit_whose_end_record_was_lost_is_not_applied_twice() {
    let one = new_bank();
    let two = new_bank();
    let log = MemoryLog::default();
    let crashing = PanickingLog::new(&log, |record| matches!(record, Record::Ended(_)));
    let coordinator = Coordinator::open(crashing, participants(&one, &two)).unwrap();
    coordinator.commit(transfer(70), TIMEOUT).unwrap();

    // The banks acknowledge the transfer before they vote again, so its end record comes first.
    let result = coordinator.commit(transfer(1), TIMEOUT);
    assert_eq!(result, Err(CommitError::LogFailed));
    drop(coordinator);

    let coordinator = Coordinator::open(log, participants(&one, &two)).unwrap();
    coordinator.commit(transfer(5), TIMEOUT).unwrap();
    assert_eq!(final_balances([&one, &two]), [25, 175]);
}

#[test]
fn a_log_that_panics_has_failed_permanently() {
    let one = new_bank();
    let two = new_bank();
    let log = MemoryLog::default();
    let panicking = PanickingLog::new(&log, |record| matches!(record, Record::Committed(..)));
    let coordinator = Coordinator::open(panicking, participants(&one, &two)).unwrap();

    // The log panics only the first time, but the coordinator must not trust it again.
    for _ in 0..2 {
        let result = coordinator.commit(transfer(1), TIMEOUT);
        assert_eq!(result, Err(CommitError::LogFailed));
    }
    drop(coordinator);

    let _coordinator = Coordinator::open(log, participants(&one, &two)).unwrap();
    assert_eq!(final_balances([&one, &two]), [100, 100]);
}

#[test]
fn logs_on_disk_can_be_reopened_as_soon_as_their_owner_is_dropped() {
    let directory = tempfile::tempdir().unwrap();
    let open_log = |name| DiskLog::open(directory.path().join(name)).unwrap();

    for balance in [100, 90, 80] {
        let one = open_bank(open_log("one"));
        let two = open_bank(open_log("two"));
        assert_eq!(final_balances([&one, &two]), [balance, 200 - balance]);

        // Opening a log fails while it is still open elsewhere.
        drop(Coordinator::open(open_log("coordinator"), vec![]).unwrap());
        let log = open_log("coordinator");
        let coordinator = Coordinator::open(log, participants(&one, &two)).unwrap();
        coordinator.commit(transfer(10), TIMEOUT).unwrap();
        wait_until_settled(&one);
        wait_until_settled(&two);

        // The banks' logs stay open until the coordinator's threads have let go of the banks.
        drop(coordinator);
        wait_until(|| Arc::strong_count(&one) == 1 && Arc::strong_count(&two) == 1);
    }
}

#[test]
fn a_participant_whose_log_fails_neither_acknowledges_nor_votes_yes() {
    let log = MemoryLog::default();
    let bank_log = MemoryLog::default();
    let one = open_bank(FailingLog::new(&bank_log, Fail::BeforeWrite));
    let two = new_bank();
    let coordinator = Coordinator::open(log.clone(), participants(&one, &two)).unwrap();
    coordinator.commit(transfer(70), TIMEOUT).unwrap();

    // Once these have returned, each bank has handled the commit of the transfer.
    coordinator.commit(vec![(2, "0".into())], TIMEOUT).unwrap();
    let result = coordinator.commit(vec![(1, "0".into())], TIMEOUT);
    assert_eq!(abort_reason(result), "participant 1 voted no: the disk failed");
    drop(coordinator);
    one.sync().unwrap_err();

    // Had bank 1 acknowledged, the commit would be forgotten, and recovery would presume an abort.
    let one = open_bank(bank_log);
    let _coordinator = Coordinator::open(log, participants(&one, &two)).unwrap();
    assert_eq!(final_balances([&one, &two]), [30, 170]);
}

#[test]
fn a_wrongly_forced_outcome_stays_in_doubt_until_it_is_corrected() {
    let cases = [
        (Fail::BeforeWrite, Outcome::Aborted, Outcome::Committed),
        (Fail::AfterWrite, Outcome::Committed, Outcome::Aborted),
    ];
    for (moment, right, wrong) in cases {
        let one = new_bank();
        let two = new_bank();
        let log = fail_while_deciding(&one, &two, moment);

        // An operator guesses the outcome, and gets it wrong at bank 1.
        let tx = one.in_doubt().unwrap()[0];
        one.force_outcome(tx, wrong).unwrap();
        two.force_outcome(tx, right).unwrap();
        assert_eq!(one.read(|account| account.reserved), 0, "forcing frees the reservation");

        // Recovery confirms the outcome at bank 2. Bank 1 keeps working, but reports the conflict.
        let coordinator = Coordinator::open(log, participants(&one, &two)).unwrap();
        wait_until_settled(&two);
        coordinator.commit(vec![(1, "0".into())], TIMEOUT).unwrap();
        assert!(one.in_doubt().unwrap().contains(&tx));
        let error = one.decide(tx, right).unwrap_err().to_string();
        assert!(error.contains("repair the data"), "{error}");

        one.force_outcome(tx, right).unwrap();
        wait_until_settled(&one);
        one.force_outcome(tx, right).expect_err("it is not in doubt");
    }
}

#[test]
fn a_participant_rejects_the_log_of_a_coordinator() {
    let log = MemoryLog::default();
    drop(Coordinator::open(log.clone(), vec![]).unwrap());

    let error = Embedded::open(log, Account::new(0)).unwrap_err();
    assert_eq!(error.to_string(), "this is a coordinator's log: give the participant its own");
}

#[test]
fn a_coordinator_rejects_the_log_of_a_participant() {
    let log = MemoryLog::default();
    log.append(&Record::Prepared(TX, "1".into()));

    let error = Coordinator::open(log, vec![]).unwrap_err();
    assert_eq!(error.to_string(), "this is a participant's log: give the coordinator its own");
}
