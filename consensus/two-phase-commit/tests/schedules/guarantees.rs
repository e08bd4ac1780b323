//! Checks the races between a coordinator's callers, its recovery and its log.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//! A bank has a balance of 100, and an operation is the amount to add to it.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions. It
//! returns the number of schedules, which the tests check to be sure that they explored something.
//! Code inside `calm` runs under one schedule only, which keeps setup out of the search.

use std::sync::Arc;
use std::time::Duration;
use std::{panic, thread};

use interleave::{assert_explored, calm, holds};

use super::variant::Coordinator;
use crate::account::Account;
use crate::embedded::Embedded;
use crate::error::{BoxError, CommitError};
use crate::log::{Log, MemoryLog};
use crate::participant::Participant;
use crate::protocol::Record;

type Bank = Arc<Embedded<Account>>;

fn new_bank() -> Bank {
    Arc::new(Embedded::open(1, MemoryLog::default(), Account::new(100)).unwrap())
}

fn balance(bank: &Bank) -> i64 {
    bank.read(|account| account.balance)
}

/// Opens a coordinator, and lets its first round of recovery finish. The clock is simulated.
fn idle_coordinator(log: impl Log + 'static, all: Vec<Arc<dyn Participant>>) -> Arc<Coordinator> {
    calm(|| {
        let coordinator = Coordinator::open(log, all).unwrap();
        thread::sleep(Duration::from_millis(1));
        Arc::new(coordinator)
    })
}

#[test]
fn recovery_does_not_abort_a_transaction_that_is_about_to_commit() {
    let schedules = holds(2, || {
        let bank = new_bank();
        // The first round of recovery starts right away, and races with the transaction.
        let coordinator = Coordinator::open(MemoryLog::default(), vec![bank.clone()]).unwrap();
        coordinator.commit([bank.operation("-9")]).unwrap();

        calm(|| {
            assert_eq!(balance(&bank), 91, "a committed transaction was not applied");
            drop(coordinator);
        });
    });
    assert_explored(schedules, 21..);
}

/// A log that stores its first record, and whose later syncs fail.
#[derive(Debug, Default)]
struct FailingLog {
    records: MemoryLog,
    panics: bool,
}

impl Log for FailingLog {
    fn recover(&mut self) -> Vec<Record> {
        Vec::new()
    }

    fn append(&self, record: &Record) -> Result<(), BoxError> {
        self.records.append(record)
    }

    fn sync(&self) -> Result<(), BoxError> {
        match self.records.clone().recover().len() {
            1 => Ok(()),
            _ if self.panics => panic::resume_unwind(Box::new("on purpose")),
            _ => Err("the disk failed".into()),
        }
    }
}

#[test]
fn when_the_log_fails_every_caller_gets_an_error_and_no_participant_is_told_an_outcome() {
    let schedules = holds(1, || {
        let bank = new_bank();
        let coordinator = idle_coordinator(FailingLog::default(), vec![bank.clone()]);
        let deposit = || {
            let coordinator = Arc::clone(&coordinator);
            let bank = bank.clone();
            move || coordinator.commit([bank.operation("1")])
        };

        let other = thread::spawn(deposit());
        assert_eq!(deposit()(), Err(CommitError::LogFailed), "`Ok` needs a commit record on disk");

        calm(|| {
            assert_eq!(other.join().unwrap(), Err(CommitError::LogFailed));
            // The commit record may or may not be on disk, so recovery must not decide either.
            thread::sleep(Duration::from_secs(3));
            assert_eq!(balance(&bank), 100, "it was applied without a commit record on disk");
            assert!(!bank.in_doubt().unwrap().is_empty());
            drop(coordinator);
        });
    });
    assert_explored(schedules, 6..);
}

#[test]
fn a_log_that_panics_leaves_no_caller_waiting() {
    holds(1, || {
        interleave::threads_may_panic();
        let bank = new_bank();
        let log = FailingLog { panics: true, ..FailingLog::default() };
        let coordinator = idle_coordinator(log, vec![bank.clone()]);
        let callers = [(); 2].map(|()| {
            let coordinator = Arc::clone(&coordinator);
            let bank = bank.clone();
            thread::spawn(move || coordinator.commit([bank.operation("1")]))
        });
        for caller in callers {
            assert!(!matches!(caller.join(), Ok(Ok(()))));
        }
        calm(|| drop(coordinator));
    });
}
