//! The last guest to leave a room switches the light off.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

pub fn leave(guests: &AtomicU32, light: &AtomicBool) {
    guests.fetch_sub(1, SeqCst);
    let remaining = guests.load(SeqCst);
    note!("remaining = {remaining}");
    if remaining == 0 {
        // Presses the switch.
        light.fetch_xor(true, SeqCst);
        note!("presses the switch");
    }
}
