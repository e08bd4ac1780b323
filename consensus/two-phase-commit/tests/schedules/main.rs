//! Runs the coordinators under every thread schedule with a few preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the crate is compiled from its source files so that the replacement applies to it.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as crossbeam_channel;
extern crate interleave as parking_lot;
extern crate interleave as std;
// `account.rs` imports `BoxError` and `Resource` under the crate's real name.
extern crate self as two_phase_commit;

// `log.rs` imports it as `crate::wal`.
use ::wal;

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use account::Account;
use admission::Admission;
use embedded::Embedded;
use error::BoxError;
use log::MemoryLog;
use participant::Participant;
use protocol::{Outcome, Resource, TxId};

#[path = "."]
mod channel {
    use crate::{admission, dispatch, error, log, participant, protocol};
    mod full_inbox;
    mod guarantees;
    mod overload;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    use crate::{admission, dispatch, error, log, participant, protocol};
    mod guarantees;
    mod overload;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}

#[path = "../../examples/bank/account.rs"]
mod account;
#[path = "../../src/admission.rs"]
mod admission;
#[path = "../../src/dispatch.rs"]
mod dispatch;
#[path = "../../src/embedded.rs"]
mod embedded;
#[path = "../../src/encoding.rs"]
mod encoding;
#[path = "../../src/error.rs"]
mod error;
#[path = "../../src/log.rs"]
mod log;
#[path = "../../src/participant.rs"]
mod participant;
#[path = "../../src/protocol.rs"]
mod protocol;

mod mistakes;

/// An operator's `force_outcome` syncs too, so two threads can be in `sync` at once.
#[test]
fn concurrent_syncs_write_the_records_of_a_participant_in_order() {
    let schedules = interleave::holds(2, || {
        let log = MemoryLog::default();
        let open_bank = || Arc::new(Embedded::open(log.clone(), Account::new(100)).unwrap());
        let bank = open_bank();
        let tx = TxId { coordinator: 1, epoch: 1, number: 1 };
        bank.prepare(tx, "-9").unwrap();

        let shared = Arc::clone(&bank);
        let other = thread::spawn(move || shared.sync().unwrap());
        bank.decide(tx, Outcome::Committed).unwrap();
        bank.sync().unwrap();
        other.join().unwrap();

        // If the decision came before the prepare record in the log, replaying would ignore it.
        assert_eq!(open_bank().read(|account| account.balance), 91);
    });
    assert!(schedules > 5, "{schedules}");
}

#[test]
fn no_capacity_is_lost_when_a_timeout_races_with_the_admission() {
    const TIMEOUT: Duration = Duration::from_millis(1);

    let schedules = interleave::holds(2, || {
        // There is one participant, with a capacity of one.
        let admission = Admission::new([(1, 1)].into());
        let admit = |timeout| admission.admit(vec![(1, String::new())], timeout);
        let first = admit(TIMEOUT).unwrap();

        let clock = thread::spawn(|| interleave::models::clock::advance(TIMEOUT));
        let worker = thread::spawn(move || drop(first));
        drop(admit(TIMEOUT));
        clock.join().unwrap();
        worker.join().unwrap();

        let _only_slot = admit(Duration::ZERO).unwrap();
        admit(Duration::ZERO).unwrap_err();
    });
    assert!(schedules > 5, "{schedules}");
}
