//! One thread reads a clock while the other sets it.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

pub struct Clock {
    pub busy: AtomicBool,
    pub hour: AtomicU32,
    pub minute: AtomicU32,
}

pub fn now(clock: &Clock) -> Option<[u32; 2]> {
    let before = clock.busy.load(SeqCst);
    let hour = clock.hour.load(SeqCst);
    note!("hour = {hour}");
    let minute = clock.minute.load(SeqCst);
    note!("minute = {minute}");
    let after = clock.busy.load(SeqCst);
    let is_valid = !before && !after;
    is_valid.then_some([hour, minute])
}

pub fn strike_ten(clock: &Clock) {
    clock.busy.store(true, SeqCst);
    clock.hour.store(10, SeqCst);
    clock.minute.store(0, SeqCst);
    clock.busy.store(false, SeqCst);
}
