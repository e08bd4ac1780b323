//! A bank has one lock for each account. Sometimes two transfers both hang forever.
//!
//! Fix `transfer`. Money must never be missing from what `balances` reports, not even for a moment.

use std::sync::Mutex;

pub struct Bank {
    accounts: Vec<Mutex<i64>>,
}

impl Bank {
    pub fn new(balances: Vec<i64>) -> Self {
        Self { accounts: balances.into_iter().map(Mutex::new).collect() }
    }

    /// Moves money between two different accounts. A balance may become negative.
    pub fn transfer(&self, from: usize, to: usize, amount: i64) {
        let mut source = self.accounts[from].lock().unwrap();
        let mut target = self.accounts[to].lock().unwrap();
        *source -= amount;
        *target += amount;
    }

    /// Returns the balances of all accounts at one moment.
    pub fn balances(&self) -> Vec<i64> {
        let mut guards = Vec::new();
        for account in &self.accounts {
            guards.push(account.lock().unwrap());
        }
        guards.iter().map(|balance| **balance).collect()
    }
}
