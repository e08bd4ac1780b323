//! Runs the coordinators under every thread schedule with a few preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the crate is compiled from its source files so that the replacement applies to it.
//! Every variant must pass the same tests, so their files are compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as crossbeam_channel;
extern crate interleave as parking_lot;
extern crate interleave as std;
// `account.rs` imports these three items under the crate's real name.
extern crate self as two_phase_commit;
use error::BoxError;
use protocol::{Outcome, Resource};

// `log.rs` imports it as `crate::wal`.
use ::wal;

use std::sync::Arc;
use std::thread;

use account::Account;
use embedded::Embedded;
use log::MemoryLog;
use participant::Participant;
use protocol::TxId;

#[path = "."]
mod channel {
    use crate::{error, log, participant, protocol};
    mod guarantees;
    mod programs;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    use crate::{error, log, participant, protocol};
    mod guarantees;
    mod programs;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}

#[path = "../../examples/bank/account.rs"]
mod account;
#[path = "../../src/embedded.rs"]
mod embedded;
#[path = "../../src/error.rs"]
mod error;
#[path = "../../src/log.rs"]
mod log;
#[path = "../../src/participant.rs"]
mod participant;
#[path = "../../src/protocol.rs"]
mod protocol;

mod world;
#[path = "mistakes.rs"]
mod wrong_on_purpose;

#[test]
fn a_participant_logs_concurrent_calls_in_the_order_in_which_it_applied_them() {
    let schedules = interleave::holds(2, || {
        let log = MemoryLog::default();
        let open_bank = || Arc::new(Embedded::open(1, log.clone(), Account::new(0)).unwrap());
        let bank = open_bank();
        let deposit = TxId { epoch: 1, number: 1 };
        bank.prepare(deposit, "9").unwrap();

        let shared = Arc::clone(&bank);
        let other = thread::spawn(move || shared.decide(deposit, Outcome::Committed).unwrap());
        let _vote = bank.prepare(TxId { number: 2, ..deposit }, "-9");
        other.join().unwrap();

        // If the withdrawal came before the deposit in the log, replaying would reject it.
        assert_eq!(open_bank().in_doubt().unwrap(), bank.in_doubt().unwrap());
    });
    interleave::assert_explored(schedules, 3..);
}
