//! Solves the exercise `bank-transfer`: transfers between accounts that each have their own lock.
//!
//! `transfer` and `balances` both lock accounts in ascending order, so threads cannot wait for each
//! other in a cycle. A transfer holds both locks while it moves the money, so it is never seen half
//! done.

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
        let mut source;
        let mut target;
        // Every thread locks the lower index first.
        if from < to {
            source = self.accounts[from].lock().unwrap();
            target = self.accounts[to].lock().unwrap();
        } else {
            target = self.accounts[to].lock().unwrap();
            source = self.accounts[from].lock().unwrap();
        }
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
