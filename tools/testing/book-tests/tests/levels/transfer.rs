//! Two threads transfer money between the same two accounts, in opposite directions.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::Mutex;

pub struct Account {
    pub name: char,
    pub cents: Mutex<i64>,
}

pub fn transfer(from: &Account, to: &Account) {
    let mut debit = from.cents.lock().unwrap();
    note!("locks account {}", from.name);
    let mut credit = to.cents.lock().unwrap();
    note!("locks account {}", to.name);
    *debit -= 10;
    *credit += 10;
}
