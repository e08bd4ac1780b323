//! Two threads try to sell the last seat. This is `seat.rs` without its bug.
//!
//! The game "You are the scheduler" shows this code as its last level, which no schedule can break.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

pub fn sell(seats: &AtomicU32) -> bool {
    let mut free = seats.load(SeqCst);
    note!("free = {free}");
    while free > 0 {
        // Fails unless `seats` equals `free`.
        match seats.compare_exchange(free, free - 1, SeqCst, SeqCst) {
            Ok(_) => return true,
            Err(current) => free = current,
        }
        note!("the exchange fails, free = {free}");
    }
    false
}
