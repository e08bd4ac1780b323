//! Checks the races between a coordinator's clients, its threads, its timeout and its log.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//! Participant 1 is a bank with a balance of 100, and an operation is the amount to add to it.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions. It
//! returns the number of schedules, which the tests check to be sure that they explored something.
//! Code inside `calm` runs under one schedule only, which keeps setup out of the search.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use interleave::models::clock::advance;
use interleave::{Sender, TryRecvError, bounded, calm, holds};

use super::variant::Coordinator;
use crate::account::Account;
use crate::embedded::Embedded;
use crate::error::{BoxError, CommitError};
use crate::log::{Log, MemoryLog};
use crate::participant::Participant;
use crate::protocol::{Outcome, Record, TxId};

type Bank = Arc<Embedded<Account>>;

fn new_bank() -> Bank {
    Arc::new(Embedded::open(MemoryLog::default(), Account::new(100)).unwrap())
}

/// Waits until the bank has applied every outcome, and returns its balance.
fn final_balance(bank: &Bank) -> i64 {
    while !bank.in_doubt().unwrap().is_empty() {
        thread::yield_now();
    }
    bank.read(|account| account.balance)
}

/// Opens a coordinator and runs one transaction, so that its threads have finished starting.
fn idle_coordinator(bank: &Bank) -> Coordinator {
    calm(|| {
        let coordinator = Coordinator::open(MemoryLog::default(), vec![(1, bank.clone())]).unwrap();
        coordinator.commit(vec![(1, "0".into())], Duration::MAX).unwrap();
        final_balance(bank);
        coordinator
    })
}

#[test]
fn the_client_learns_the_true_outcome_when_the_timeout_races_with_the_last_vote() {
    const TIMEOUT: Duration = Duration::from_millis(1);

    let schedules = holds(1, || {
        let bank = new_bank();
        let coordinator = idle_coordinator(&bank);
        let clock = thread::spawn(|| advance(TIMEOUT));
        let result = coordinator.commit(vec![(1, "-9".into())], TIMEOUT);

        calm(|| {
            clock.join().unwrap();
            let balance = final_balance(&bank);
            match result {
                Ok(()) => assert_eq!(balance, 91),
                Err(CommitError::Aborted(_)) => assert_eq!(balance, 100),
                Err(CommitError::LogFailed) => unreachable!("the log is in memory"),
            }
            drop(coordinator);
        });
    });
    assert!(schedules > 50, "{schedules}");
}

#[test]
fn each_client_gets_the_result_of_its_own_transaction() {
    let schedules = holds(0, || {
        let coordinator = Arc::new(idle_coordinator(&new_bank()));
        let shared = Arc::clone(&coordinator);
        let overdraft =
            thread::spawn(move || shared.commit(vec![(1, "-101".into())], Duration::MAX));
        coordinator.commit(vec![(1, "-9".into())], Duration::MAX).unwrap();

        calm(|| {
            overdraft.join().unwrap().unwrap_err();
            drop(coordinator);
        });
    });
    assert!(schedules > 5, "{schedules}");
}

/// A participant that sends the ID of each transaction that it prepares.
struct Reporter(Sender<TxId>);

impl Participant for Reporter {
    fn prepare(&self, tx: TxId, _: &str) -> Result<(), BoxError> {
        Ok(self.0.send(tx)?)
    }

    fn decide(&self, _: TxId, _: Outcome) -> Result<(), BoxError> {
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        Ok(Vec::new())
    }

    fn threads(&self) -> usize {
        1
    }

    fn capacity(&self) -> usize {
        usize::MAX
    }
}

#[test]
fn concurrent_transactions_get_different_ids() {
    let schedules = holds(1, || {
        let (report, ids) = bounded(1);
        let give_up = |coordinator: &Coordinator| {
            coordinator.commit(vec![(1, String::new())], Duration::ZERO).unwrap_err();
        };
        // Two transactions block the participant on its channel, which keeps it out of the search.
        let coordinator = calm(|| {
            let reporter = Arc::new(Reporter(report));
            let coordinator = Coordinator::open(MemoryLog::default(), vec![(1, reporter)]).unwrap();
            give_up(&coordinator);
            give_up(&coordinator);
            thread::sleep(Duration::from_millis(1));
            Arc::new(coordinator)
        });

        let shared = Arc::clone(&coordinator);
        let other = thread::spawn(move || give_up(&shared));
        give_up(&coordinator);

        calm(|| {
            other.join().unwrap();
            let [_, _, third, fourth] = [(); 4].map(|()| ids.recv().unwrap());
            assert_ne!(third.number, fourth.number, "two transactions have the same ID");
            drop(coordinator);
        });
    });
    assert!(schedules > 5, "{schedules}");
}

/// A log that fails on the first commit record, and sends a message just before it does.
#[derive(Debug)]
struct FailingLog {
    about_to_fail: Sender<()>,
    failure: Failure,
}

#[derive(Clone, Copy, Debug)]
enum Failure {
    Error,
    Panic,
}

impl Log for FailingLog {
    fn records(&self) -> Result<Vec<Record>, BoxError> {
        Ok(Vec::new())
    }

    fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        if matches!(records, [Record::Opened(_)]) {
            return Ok(());
        }
        self.about_to_fail.send(())?;
        thread::yield_now();
        match self.failure {
            Failure::Error => Err("the disk failed".into()),
            Failure::Panic => panic!("on purpose"),
        }
    }
}

#[test]
fn the_log_is_closed_by_the_time_the_coordinator_is_dropped() {
    let schedules = holds(1, || {
        // Nothing commits, so this log never fails. Its channel only shows when it is dropped.
        let (about_to_fail, receiver) = bounded(1);
        let log = FailingLog { about_to_fail, failure: Failure::Error };
        let coordinator = calm(|| Coordinator::open(log, vec![(1, new_bank())]).unwrap());
        thread::yield_now();

        drop(coordinator);
        assert_eq!(receiver.try_recv(), Err(TryRecvError::Disconnected), "the log is still alive");
    });
    assert!(schedules > 5, "{schedules}");
}

#[test]
fn a_client_that_arrives_while_the_log_is_failing_or_panicking_gets_an_error() {
    fn scenario(failure: Failure) {
        let (about_to_fail, failing) = bounded(1);
        let log = FailingLog { about_to_fail, failure };
        let bank = new_bank();
        let coordinator = Arc::new(Coordinator::open(log, vec![(1, bank.clone())]).unwrap());

        let shared = Arc::clone(&coordinator);
        let latecomer = thread::spawn(move || {
            failing.recv().unwrap();
            shared.commit(vec![(1, "1".into())], Duration::MAX)
        });
        let result = coordinator.commit(vec![(1, "1".into())], Duration::MAX);

        assert_eq!(result, Err(CommitError::LogFailed));
        assert_eq!(latecomer.join().unwrap(), Err(CommitError::LogFailed));

        // The commit record may be lost, so the retry timer must not announce a commit either.
        thread::sleep(Duration::from_secs(3));
        assert_eq!(bank.read(|account| account.balance), 100);
    }

    // One schedule is enough, because the log's message forces the order that matters.
    holds(0, || calm(|| scenario(Failure::Error)));
    holds(0, || calm(|| scenario(Failure::Panic)));
}
