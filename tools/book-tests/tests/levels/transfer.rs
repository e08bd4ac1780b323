//! Two threads transfer money between the same two accounts, in opposite directions.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::Mutex;

pub struct Account {
    pub name: char,
    pub balance: Mutex<i64>,
}

pub fn transfer(from: &Account, to: &Account) {
    let mut debit = from.balance.lock().unwrap();
    note!("locks account {}", from.name);
    let mut credit = to.balance.lock().unwrap();
    note!("locks account {}", to.name);
    *debit -= 10;
    *credit += 10;
}
