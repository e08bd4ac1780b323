//! One thread waits for mail, and the other delivers it.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::{Condvar, Mutex};

pub fn wait(mail: &Mutex<bool>, bell: &Condvar) {
    let has_mail = *mail.lock().unwrap();
    note!("has_mail = {has_mail}");
    if !has_mail {
        let guard = mail.lock().unwrap();
        drop(bell.wait(guard).unwrap());
        note!("wakes up");
    }
}

pub fn deliver(mail: &Mutex<bool>, bell: &Condvar) {
    *mail.lock().unwrap() = true;
    bell.notify_one();
    note!("rings the bell");
}
