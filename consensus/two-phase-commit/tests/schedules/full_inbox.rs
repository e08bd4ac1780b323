//! Checks that the channel variant loses no message while its owner is stuck and its inbox is full.
//!
//! The log stalls on the simulated clock. Meanwhile the retry timer sends one message per second,
//! which fills the inbox after 1,000 seconds.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use interleave::{calm, holds};

use super::variant::Coordinator;
use crate::error::{BoxError, CommitError};
use crate::log::{Log, MemoryLog};
use crate::participant::{Operations, Participant};
use crate::protocol::{Outcome, Record, TxId};

const SECOND: Duration = Duration::from_secs(1);
/// At this time the inbox is full, and the log is still stalled.
const FULL: Duration = Duration::from_secs(1_010);
const STALL: Duration = Duration::from_secs(1_025);

/// A log that stalls on the end record of the first transaction.
#[derive(Debug, Default)]
struct StallingLog(MemoryLog);

impl Log for StallingLog {
    fn records(&self) -> Result<Vec<Record>, BoxError> {
        self.0.records()
    }

    fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        if matches!(records, [Record::Ended(TxId { number: 0, .. })]) {
            thread::sleep(STALL);
        }
        self.0.force(records)
    }
}

/// A participant whose operation is the number of seconds after which it votes yes.
struct Sleeper;

impl Participant for Sleeper {
    fn prepare(&self, _: TxId, seconds: &str) -> Result<(), BoxError> {
        thread::sleep(Duration::from_secs(seconds.parse()?));
        Ok(())
    }

    fn decide(&self, _: TxId, _: Outcome) -> Result<(), BoxError> {
        thread::sleep(SECOND);
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        Ok(Vec::new())
    }

    fn threads(&self) -> usize {
        1
    }
}

fn vote_after(delay: Duration) -> Operations {
    vec![(1, delay.as_secs().to_string())]
}

/// Starts a scenario half a second before the log stalls.
fn before_the_stall(scenario: fn(Coordinator)) {
    holds(0, move || {
        calm(|| {
            let log = StallingLog::default();
            let coordinator = Coordinator::open(log, vec![(1, Arc::new(Sleeper))]).unwrap();
            coordinator.commit(vote_after(Duration::ZERO), SECOND).unwrap();
            thread::sleep(SECOND / 2);
            scenario(coordinator);
        });
    });
}

#[test]
fn a_new_transaction_is_not_lost() {
    before_the_stall(|coordinator| {
        thread::sleep(FULL);
        assert_eq!(coordinator.commit(vote_after(Duration::ZERO), STALL), Ok(()));
    });
}

#[test]
fn a_vote_is_not_lost() {
    before_the_stall(|coordinator| {
        assert_eq!(coordinator.commit(vote_after(FULL), STALL + 10 * SECOND), Ok(()));
    });
}

#[test]
fn a_timeout_is_not_lost() {
    before_the_stall(|coordinator| {
        let result = coordinator.commit(vote_after(STALL + 10 * SECOND), FULL);
        assert!(matches!(result, Err(CommitError::Aborted(_))), "{result:?}");
    });
}

#[test]
fn the_coordinator_can_be_dropped() {
    before_the_stall(|coordinator| {
        thread::sleep(FULL);
        drop(coordinator);
    });
}
