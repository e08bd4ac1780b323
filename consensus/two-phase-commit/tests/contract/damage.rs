//! Damages the logs of a coordinator and of an embedded participant, and cuts the power during a
//! checkpoint. Reopening must then fail, or recover everything that was acknowledged.
//!
//! Files that are read while their log is open are what a crash would leave.

use std::path::Path;

use disk_faults::{Expected, Files, Opened, check_every_damage, watch_warnings};
use two_phase_commit::log::{DiskLog, Log};
use two_phase_commit::{Coordinator, Embedded, Outcome, Participant, Record, TxId};

use crate::account::Account;
use crate::support::{TIMEOUT, new_bank, open_bank};

/// This many writes fill a log's first file and begin the second.
const WRITES: u32 = 138;

fn tx(number: u32) -> TxId {
    TxId { coordinator: 7, epoch: 1, number: number.into() }
}

/// Commits a deposit of 1, which is acknowledged by the next `sync`.
fn deposit(bank: &Embedded<Account>, number: u32) {
    bank.prepare(tx(number), "1").unwrap();
    bank.decide(tx(number), Outcome::Committed).unwrap();
}

/// Counts the commit records. Recovery would abort a transaction whose record is missing.
fn count_commits(directory: &Path) -> Option<Opened<usize>> {
    watch_warnings(|| {
        let records = DiskLog::open(directory).ok()?.records().ok()?;
        Some(records.iter().filter(|record| matches!(record, Record::Committed(..))).count())
    })
}

fn read_balance(directory: &Path) -> Option<Opened<i64>> {
    watch_warnings(|| {
        let bank = Embedded::open(DiskLog::open(directory).ok()?, Account::new(100)).ok()?;
        Some(bank.read(|account| account.balance))
    })
}

#[test]
fn a_damaged_coordinator_log_never_loses_a_commit_silently() {
    let directory = tempfile::tempdir().unwrap();
    let log = DiskLog::open(&directory).unwrap();
    let coordinator = Coordinator::open(log, vec![(1, new_bank())]).unwrap();
    for _ in 0..WRITES {
        coordinator.commit(vec![(1, "1".into())], TIMEOUT).unwrap();
    }
    let complete = WRITES as usize;

    let after_crash = Expected { complete, without_last_write: Some(complete - 1) };
    check_every_damage(&Files::read(directory.path()), &after_crash, count_commits);

    drop(coordinator);
    let after_shutdown = Expected { complete, without_last_write: None };
    check_every_damage(&Files::read(directory.path()), &after_shutdown, count_commits);
}

#[test]
fn a_damaged_participant_log_never_changes_the_balance_silently() {
    let directory = tempfile::tempdir().unwrap();
    let bank = open_bank(DiskLog::open(&directory).unwrap());
    for number in 0..WRITES {
        deposit(&bank, number);
        bank.sync().unwrap();
    }
    let complete = 100 + i64::from(WRITES);

    let after_crash = Expected { complete, without_last_write: Some(complete - 1) };
    check_every_damage(&Files::read(directory.path()), &after_crash, read_balance);

    drop(bank);
    let after_shutdown = Expected { complete, without_last_write: None };
    check_every_damage(&Files::read(directory.path()), &after_shutdown, read_balance);
}

#[cfg(target_os = "linux")]
#[test]
fn a_participant_survives_a_power_loss_at_every_step_of_a_checkpoint() {
    let recorder = disk_faults::Recorder::start();
    let bank = open_bank(DiskLog::open(recorder.path()).unwrap());
    bank.prepare(tx(0), "-30").unwrap();

    // A deposit is two records, and the 10,000th record causes a checkpoint.
    for number in 1..5_000 {
        deposit(&bank, number);
        if number % 1_000 == 999 {
            bank.sync().unwrap();
        }
    }
    let before = bank.read(|account| account.balance);
    recorder.take_crashes();

    deposit(&bank, 5_000);
    bank.sync().unwrap();
    let first_file = recorder.path().join("00000000000000000001.wal");
    assert!(!first_file.exists(), "no checkpoint has shortened the log");

    let recover = |files: &Files| {
        let directory = files.to_directory();
        let bank = open_bank(DiskLog::open(&directory).unwrap());
        assert_eq!(bank.in_doubt().unwrap(), [tx(0)]);
        bank.read(|account| account.balance)
    };
    for files in recorder.take_crashes() {
        assert!([before, before + 1].contains(&recover(&files)), "{files:?}");
    }
    assert_eq!(recover(&recorder.durable()), before + 1);
}
