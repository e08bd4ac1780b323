//! A bank crashes while it is recording transfers, and recovers every transfer that it acknowledged.
//!
//! `cargo run -p wal --example ledger`

use std::error::Error;
use std::path::Path;
use std::process::{self, Command};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::{env, thread};

use wal::{Entry, OpenError, Options, Record, Wal};

const LOG_ID: u64 = 0xba4c;
/// The kind of a record whose body is three bytes: the payer's account, the payee's, and the amount.
const TRANSFER: u8 = 1;
const ACCOUNTS: u8 = 8;
const INITIAL_BALANCE: i64 = 1_000;
const CUSTOMERS: u8 = 16;
const TRANSFERS_BEFORE_CRASH: u64 = 1_000;

struct Bank {
    log: Wal,
    balances: [i64; ACCOUNTS as usize],
    recovered_transfers: u64,
}

fn main() -> Result<(), Box<dyn Error>> {
    // The program starts itself as a child process, with the log's directory as the argument.
    if let Some(directory) = env::args().nth(1) {
        let bank = recover(directory.as_ref())?;
        serve_until_crash(&bank.log);
        return Ok(());
    }

    let directory = tempfile::tempdir()?;
    let child = Command::new(env::current_exe()?).arg(directory.path()).output()?;
    let acknowledged = String::from_utf8(child.stdout)?.lines().count() as u64;
    println!("The bank crashed ({}) after acknowledging {acknowledged} transfers.", child.status);

    let bank = recover(directory.path())?;
    let total: i64 = bank.balances.iter().sum();
    println!("The log contains {} transfers.", bank.recovered_transfers);
    println!("The balances are {:?}, which add up to {total}.", bank.balances);
    assert!(bank.recovered_transfers >= acknowledged, "an acknowledged transfer was lost");
    Ok(())
}

/// Rebuilds the balances by replaying the log.
fn recover(directory: &Path) -> Result<Bank, OpenError> {
    let mut balances = [INITIAL_BALANCE; ACCOUNTS as usize];
    let (log, recovery) = Wal::open(directory, &Options::new(LOG_ID), |entry| {
        if let Entry { kind: TRANSFER, body: &[from, to, amount], .. } = entry {
            balances[usize::from(from)] -= i64::from(amount);
            balances[usize::from(to)] += i64::from(amount);
        }
    })?;
    Ok(Bank { log, balances, recovered_transfers: recovery.last })
}

/// Serves all customers concurrently, and prints one line per acknowledged transfer.
fn serve_until_crash(log: &Wal) {
    let acknowledged = &AtomicU64::new(0);
    thread::scope(|scope| {
        for customer in 0..CUSTOMERS {
            scope.spawn(move || {
                for amount in (0..100).cycle() {
                    let from = customer % ACCOUNTS;
                    let to = (customer + amount) % ACCOUNTS;
                    let transfer = [from, to, amount];
                    log.force(&[Record::new(TRANSFER, &transfer)]).expect("the disk works");
                    println!("acknowledged");

                    let count = acknowledged.fetch_add(1, SeqCst);
                    if count == TRANSFERS_BEFORE_CRASH {
                        process::abort();
                    }
                }
            });
        }
    });
}
