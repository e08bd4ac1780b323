//! An embedded participant loses nothing in a panic or a checkpoint.
//!
//! An `Embedded` participant buffers its records until `sync` writes them to its log. The
//! coordinator counts a vote or an acknowledgement only once `sync` has succeeded.

use std::panic::{AssertUnwindSafe, catch_unwind};

use two_phase_commit::log::{Log, MemoryLog};
use two_phase_commit::{BoxError, Embedded, Outcome, Participant, Record, Resource, TxId};

use crate::support::{PanickingLog, open_bank};

const TX: TxId = TxId { coordinator: 1, epoch: 1, number: 1 };

/// Calls `sync`, and turns a panic into an error, as the coordinator does.
fn try_sync(participant: &impl Participant) -> Result<(), BoxError> {
    let result = catch_unwind(AssertUnwindSafe(|| participant.sync()));
    result.unwrap_or_else(|_| Err("it panicked".into()))
}

#[test]
fn a_commit_is_not_acknowledged_after_the_log_panicked_on_it() {
    let is_decision = |record: &Record| matches!(record, Record::Decided(..));
    let bank = open_bank(PanickingLog::new(&MemoryLog::default(), is_decision));
    bank.prepare(TX, "1").unwrap();
    try_sync(&*bank).unwrap();

    // The coordinator repeats the commit until a sync succeeds, and then forgets the transaction.
    for _ in 0..2 {
        bank.decide(TX, Outcome::Committed).unwrap();
        try_sync(&*bank).expect_err("the decision is not in the log");
    }
}

struct PanicsInSnapshot;

impl Resource for PanicsInSnapshot {
    fn prepare(&mut self, _: &str) -> Result<(), BoxError> {
        Ok(())
    }

    fn commit(&mut self, _: &str) {}

    fn abort(&mut self, _: &str) {}

    fn snapshot(&self) -> String {
        panic!("on purpose")
    }

    fn restore(&mut self, _: &str) {}
}

#[test]
fn a_snapshot_that_panics_loses_no_records() {
    let participant = Embedded::open(MemoryLog::default(), PanicsInSnapshot).unwrap();

    // This many records make a checkpoint due.
    for number in 0..10_000 {
        participant.prepare(TxId { number, ..TX }, "").unwrap();
    }

    try_sync(&participant).expect_err("the checkpoint takes a snapshot, which panics");
    try_sync(&participant).expect_err("the records are still not in the log");
}

/// A shop that accepts no new orders once it is closed, but still delivers the accepted ones.
#[derive(Debug, Default)]
struct Shop {
    is_closed: bool,
    accepted: u64,
    delivered: u64,
}

impl Resource for Shop {
    fn prepare(&mut self, operation: &str) -> Result<(), BoxError> {
        if operation == "order" {
            if self.is_closed {
                return Err("the shop is closed".into());
            }
            self.accepted += 1;
        }
        Ok(())
    }

    fn commit(&mut self, operation: &str) {
        if operation == "order" {
            self.accepted -= 1;
            self.delivered += 1;
        } else {
            self.is_closed = true;
        }
    }

    fn abort(&mut self, operation: &str) {
        if operation == "order" {
            self.accepted -= 1;
        }
    }

    fn snapshot(&self) -> String {
        format!("{} {} {}", self.is_closed, self.accepted, self.delivered)
    }

    fn restore(&mut self, snapshot: &str) {
        let fields: Vec<_> = snapshot.split(' ').collect();
        self.is_closed = fields[0].parse().unwrap();
        self.accepted = fields[1].parse().unwrap();
        self.delivered = fields[2].parse().unwrap();
    }
}

#[test]
fn a_checkpoint_keeps_an_operation_in_doubt_that_could_not_be_prepared_again() {
    let log = MemoryLog::default();
    let shop = Embedded::open(log.clone(), Shop::default()).unwrap();
    shop.prepare(TX, "order").unwrap();

    for number in 2..5_002 {
        let tx = TxId { number, ..TX };
        shop.prepare(tx, "close").unwrap();
        shop.decide(tx, Outcome::Committed).unwrap();
    }
    shop.sync().unwrap();
    assert!(matches!(log.records().unwrap()[0], Record::Snapshot(_)), "no checkpoint was taken");

    let reopened = Embedded::open(log, Shop::default()).unwrap();
    assert_eq!(reopened.in_doubt().unwrap(), [TX]);
    reopened.decide(TX, Outcome::Committed).unwrap();
    assert_eq!(reopened.read(|shop| shop.delivered), 1);
    assert_eq!(reopened.read(|shop| shop.accepted), 0);
}
