//! Two threads try to sell the last seat.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

pub fn sell(seats: &AtomicU32) -> bool {
    let free = seats.load(SeqCst);
    note!("free = {free}");
    if free == 0 {
        return false;
    }
    seats.store(free - 1, SeqCst);
    true
}
