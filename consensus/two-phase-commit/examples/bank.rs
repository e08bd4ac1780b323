//! A transfer between two banks whose process crashes just before, or just after, the coordinator
//! writes its commit record. Recovery aborts the first transfer and completes the second.
//!
//! `cargo run -p two-phase-commit --example bank`

#[path = "bank/account.rs"]
mod account;

use std::path::Path;
use std::process::{self, Command};
use std::sync::Arc;
use std::time::Duration;
use std::{env, thread};

use account::Account;
use two_phase_commit::log::{DiskLog, Log};
use two_phase_commit::{BoxError, Coordinator, Embedded, Participant, Record};

/// The participant IDs of the two banks. Each holds one account, which starts with 100.
const ANN: u64 = 1;
const BOB: u64 = 2;

fn main() -> Result<(), BoxError> {
    // The example runs itself as a child process, so that the crash is a real one.
    let arguments: Vec<String> = env::args().skip(1).collect();
    if let [directory, moment] = &arguments[..] {
        return transfer_and_crash(Path::new(directory), moment == "after");
    }

    for (moment, expected) in [("before", [100, 100]), ("after", [70, 130])] {
        let directory = tempfile::tempdir()?;
        let status =
            Command::new(env::current_exe()?).arg(directory.path()).arg(moment).status()?;
        println!("The process crashed just {moment} writing the commit record ({status})");

        let balances = recover(directory.path())?;
        println!("  After recovery the balances are {balances:?}");
        assert_eq!(balances, expected);
    }
    Ok(())
}

/// Starts to move 30 from Ann to Bob. The coordinator's log aborts the process halfway through.
fn transfer_and_crash(directory: &Path, crash_after_write: bool) -> Result<(), BoxError> {
    let ann = open_bank(&directory.join("ann"))?;
    let bob = open_bank(&directory.join("bob"))?;
    let log = CrashingLog { log: DiskLog::open(directory.join("coordinator"))?, crash_after_write };
    let coordinator = Coordinator::open(log, vec![(ANN, ann), (BOB, bob)])?;

    let transfer = vec![(ANN, "-30".into()), (BOB, "30".into())];
    coordinator.commit(transfer, Duration::from_secs(10))?;
    Ok(())
}

/// Reopens all logs, waits until the transfer is decided, and returns Ann's and Bob's balances.
fn recover(directory: &Path) -> Result<[i64; 2], BoxError> {
    let ann = open_bank(&directory.join("ann"))?;
    let bob = open_bank(&directory.join("bob"))?;
    assert_eq!(ann.in_doubt()?.len(), 1);
    assert_eq!(bob.in_doubt()?.len(), 1);
    println!("  Both banks voted yes and are in doubt");

    // Opening the coordinator starts recovery in the background.
    let log = DiskLog::open(directory.join("coordinator"))?;
    let _coordinator = Coordinator::open(log, vec![(ANN, ann.clone()), (BOB, bob.clone())])?;
    while !ann.in_doubt()?.is_empty() || !bob.in_doubt()?.is_empty() {
        thread::yield_now();
    }
    Ok([ann, bob].map(|bank| bank.read(|account| account.balance)))
}

fn open_bank(directory: &Path) -> Result<Arc<Embedded<Account>>, BoxError> {
    let bank = Embedded::open(DiskLog::open(directory)?, Account::new(100))?;
    Ok(Arc::new(bank))
}

/// A log that kills the process when it is given a commit record.
#[derive(Debug)]
struct CrashingLog {
    log: DiskLog,
    crash_after_write: bool,
}

impl Log for CrashingLog {
    fn records(&self) -> Result<Vec<Record>, BoxError> {
        self.log.records()
    }

    fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        if !matches!(records, [Record::Committed(..), ..]) {
            return self.log.force(records);
        }
        if self.crash_after_write {
            self.log.force(records)?;
        }
        process::abort()
    }
}
