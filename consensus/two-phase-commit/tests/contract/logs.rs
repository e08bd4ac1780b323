//! Tests that the logs of coordinators and participants keep their format, stay short, and never
//! drop a record that recovery needs.
//!
//! A log is shortened only once per 10,000 records or transactions, which is why several tests
//! write tens of thousands. A bank starts with a balance of 100, and an operation is an amount.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::{slice, thread};

use two_phase_commit::log::{DiskLog, Log, MemoryLog};
use two_phase_commit::{BoxError, Outcome, Participant, Record, TxId, lock};

use crate::support::{TIMEOUT, new_bank, open_bank, wait_until};

fn tx(number: u64) -> TxId {
    TxId { coordinator: 7, epoch: 1, number }
}

#[test]
fn the_text_of_records_is_stable() {
    let cases = [
        (Record::Opened(tx(0)), "opened 7-1-0"),
        (Record::Committed(tx(5), [1, 2].into()), "committed 7-1-5 1 2"),
        (Record::Ended(tx(5)), "ended 7-1-5"),
        (Record::Prepared(tx(5), "add 30".into()), "promised 7-1-5 add 30"),
        (Record::Decided(tx(5), Outcome::Committed), "decided 7-1-5 Committed"),
        (Record::Forced(tx(5), Outcome::Aborted), "forced 7-1-5 Aborted"),
        (Record::Snapshot("70 130".into()), "saved 70 130"),
        (Record::Reserved(tx(5), "add 30".into()), "reserved 7-1-5 add 30"),
    ];
    for (record, text) in cases {
        assert_eq!(record.to_string(), text);
        assert_eq!(text.parse(), Ok(record));
    }
}

#[test]
fn a_log_in_an_unknown_format_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    // A `DiskLog` stores its format version as the ID of its write-ahead log.
    let version_2 = wal::Options::new(2);
    drop(wal::Wal::open(&directory, &version_2, |_| ()).unwrap());

    let error = DiskLog::open(&directory).unwrap_err().to_string();
    assert!(error.contains("has format version 2"), "{error}");
}

/// Logs about 45,000 commits across three restarts, and an end record for each except the one
/// numbered `open`. Returns what remains of those 90,000 records.
fn records_left_with_one_open_commit(open: u64) -> Vec<Record> {
    let directory = tempfile::tempdir().unwrap();
    let open_log = || DiskLog::open(&directory).unwrap();
    open_log().force(&[Record::Opened(tx(0))]).unwrap();

    for numbers in [1..15_000, 15_000..30_000, 30_000..45_000] {
        let log = open_log();
        let commits: Vec<_> = numbers.clone().map(commit_record).collect();
        log.force(&commits).unwrap();
        for number in numbers.filter(|number| *number != open) {
            log.append(&Record::Ended(tx(number)));
        }
    }
    open_log().records().unwrap()
}

fn commit_record(number: u64) -> Record {
    Record::Committed(tx(number), [1, 2].into())
}

#[test]
fn truncation_keeps_an_old_commit_that_has_not_ended() {
    let records = records_left_with_one_open_commit(5);
    assert!(records.contains(&commit_record(5)));
}

#[test]
fn truncation_drops_ended_transactions_but_keeps_the_epoch() {
    let records = records_left_with_one_open_commit(40_000);
    assert!(records.len() < 50_000, "{} records are left", records.len());
    assert!(records.contains(&Record::Opened(tx(0))));
    assert!(records.contains(&commit_record(40_000)));
}

#[test]
fn a_checkpoint_keeps_the_balance_and_the_transactions_in_doubt() {
    const RESTARTS: u64 = 9;
    const DEPOSITS_PER_RESTART: u64 = 3_000;

    // One transaction stays prepared, and an operator aborts another. Both count as in doubt.
    let log = MemoryLog::default();
    let bank = open_bank(log.clone());
    bank.prepare(tx(0), "-30").unwrap();
    bank.prepare(tx(1), "-20").unwrap();
    bank.force_outcome(tx(1), Outcome::Aborted).unwrap();

    for restart in 1..=RESTARTS {
        let bank = open_bank(log.clone());
        assert_eq!(bank.in_doubt().unwrap(), [tx(0), tx(1)]);

        for number in 0..DEPOSITS_PER_RESTART {
            let deposit = tx(restart * DEPOSITS_PER_RESTART + number);
            bank.prepare(deposit, "1").unwrap();
            bank.decide(deposit, Outcome::Committed).unwrap();
            bank.sync().unwrap();
        }
        assert!(log.records().unwrap().len() < 11_000, "no checkpoint has shortened the log");
    }

    let bank = open_bank(log);
    bank.decide(tx(0), Outcome::Committed).unwrap();
    bank.decide(tx(1), Outcome::Committed).expect_err("an operator forced an abort");

    let deposited = i64::try_from(RESTARTS * DEPOSITS_PER_RESTART).unwrap();
    assert_eq!(bank.read(|account| account.balance), 100 + deposited - 30);
    assert_eq!(bank.read(|account| account.reserved), 0);
}

#[test]
fn a_snapshot_replaces_the_earlier_records_on_disk() {
    // The log deletes only whole files, and a record of this size starts a new one.
    let large = "9".repeat(1 << 20);
    let records = [
        Record::Snapshot("1".into()),
        Record::Snapshot(large.clone()),
        Record::Prepared(tx(1), large),
    ];

    let directory = tempfile::tempdir().unwrap();
    let log = DiskLog::open(&directory).unwrap();
    for record in &records {
        log.force(slice::from_ref(record)).unwrap();
    }
    drop(log);

    let recovered = DiskLog::open(&directory).unwrap().records().unwrap();
    assert_eq!(recovered, records[1..]);
}

/// The log deletes only whole files, so some withdrawals from before the snapshot outlive the
/// deposit that paid for them. Replaying them on the initial balance would fail.
#[test]
fn recovery_ignores_the_records_that_are_left_from_before_a_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let bank = open_bank(DiskLog::open(&directory).unwrap());
    bank.prepare(tx(0), "-30").unwrap();
    bank.prepare(tx(1), "1000000").unwrap();
    bank.decide(tx(1), Outcome::Committed).unwrap();

    for number in 2..5_002 {
        bank.prepare(tx(number), "-200").unwrap();
        bank.decide(tx(number), Outcome::Committed).unwrap();
        if number % 100 == 0 {
            bank.sync().unwrap();
        }
    }
    bank.sync().unwrap();
    drop(bank);

    let bank = open_bank(DiskLog::open(&directory).unwrap());
    assert_eq!(bank.in_doubt().unwrap(), [tx(0)]);
    assert_eq!(bank.read(|account| account.balance), 100);
    assert_eq!(bank.read(|account| account.reserved), 30);
}

/// A log in which forcing a commit record blocks until a second thread does the same.
#[derive(Debug, Default)]
struct RendezvousLog {
    writers: AtomicUsize,
}

impl Log for RendezvousLog {
    fn records(&self) -> Result<Vec<Record>, BoxError> {
        Ok(Vec::new())
    }

    fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        if matches!(records, [Record::Committed(..), ..]) {
            self.writers.fetch_add(1, SeqCst);
            wait_until(|| self.writers.load(SeqCst) == 2);
        }
        Ok(())
    }
}

/// If the coordinator forced one record at a time, the first client would time out in the log.
#[test]
fn clients_of_the_lock_variant_force_their_commit_records_concurrently() {
    let log = RendezvousLog::default();
    let coordinator = lock::Coordinator::open(log, vec![(1, new_bank())]).unwrap();

    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| coordinator.commit(vec![(1, "1".into())], TIMEOUT).unwrap());
        }
    });
}
