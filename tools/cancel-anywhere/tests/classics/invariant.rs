//! A cancelled future unlocks a mutex while the data is half updated.
//!
//! `transfer` awaits between the withdrawal and the deposit. `transfer_fixed` takes both locks
//! before it changes anything.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use cancel_anywhere::{Checker, Coverage, Failure, cancel_anywhere};
use tokio::sync::Mutex;

struct Bank {
    accounts: Mutex<[u32; 2]>,
    audit: Mutex<Vec<u32>>,
}

impl Bank {
    async fn transfer(&self, amount: u32) {
        let mut accounts = self.accounts.lock().await;
        accounts[0] -= amount;
        self.audit.lock().await.push(amount);
        accounts[1] += amount;
    }

    async fn transfer_fixed(&self, amount: u32) {
        let mut accounts = self.accounts.lock().await;
        let mut audit = self.audit.lock().await;
        accounts[0] -= amount;
        audit.push(amount);
        accounts[1] += amount;
    }
}

/// Cancels `transfer` at every await, and checks that no money has disappeared.
fn check(transfer: impl AsyncFn(&Bank, u32) + Send + Sync + 'static) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let bank = Bank { accounts: Mutex::new([50, 50]), audit: Mutex::default() };
        cancel_anywhere(transfer(&bank, 10)).await;
        let total: u32 = bank.accounts.lock().await.iter().sum();
        assert!(total == 100, "only {total} of 100 is left");
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(Bank::transfer), TRACE);
}

#[test]
fn the_fix_passes() {
    check(Bank::transfer_fixed).unwrap();
}

const TRACE: &str = r"
invariant.rs:38  cancel_anywhere(transfer(&bank, 10)).await;
invariant.rs:21  self.audit.lock().await.push(amount);
                 ---- cancelled here (forced yield) ----
invariant.rs:40  panicked: only 90 of 100 is left
";
