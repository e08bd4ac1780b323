//! A bank account as a [`Resource`]. An operation is the number of cents to add, such as "-30".
//!
//! Preparing a withdrawal reserves the money, so that committing it later cannot fail. The `bank`
//! example and the tests both use this file.

use two_phase_commit::{BoxError, Resource};

/// An account that cannot be overdrawn.
#[derive(Debug)]
pub(crate) struct Account {
    pub(crate) balance: i64,
    /// The total of the withdrawals that are prepared but not yet decided.
    pub(crate) reserved: i64,
}

impl Account {
    pub(crate) fn new(balance: i64) -> Self {
        Self { balance, reserved: 0 }
    }

    fn release(&mut self, change: i64) {
        self.reserved -= withdrawal(change);
    }
}

impl Resource for Account {
    fn prepare(&mut self, operation: &str) -> Result<(), BoxError> {
        let change = operation.parse().map_err(|_| format!("{operation:?} is not a number"))?;
        if withdrawal(change) > self.balance - self.reserved {
            return Err("insufficient funds".into());
        }
        self.reserved += withdrawal(change);
        Ok(())
    }

    fn commit(&mut self, operation: &str) {
        let change = operation.parse().expect("`prepare` checked the operation");
        self.release(change);
        self.balance += change;
    }

    fn abort(&mut self, operation: &str) {
        let change = operation.parse().expect("`prepare` checked the operation");
        self.release(change);
    }

    fn snapshot(&self) -> String {
        format!("{} {}", self.balance, self.reserved)
    }

    fn restore(&mut self, snapshot: &str) {
        let (balance, reserved) = snapshot.split_once(' ').expect("`snapshot` wrote two fields");
        self.balance = balance.parse().expect("`snapshot` wrote a number");
        self.reserved = reserved.parse().expect("`snapshot` wrote a number");
    }
}

/// Returns how much a change takes out of the account. A deposit takes nothing.
fn withdrawal(change: i64) -> i64 {
    (-change).max(0)
}
