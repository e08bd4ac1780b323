//! Two threads write to a log, and one of them flushes it for both.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

pub struct Log {
    pub pending: AtomicU32,
    pub flushing: AtomicBool,
}

pub fn write(log: &Log) {
    log.pending.fetch_add(1, SeqCst);
    if log.flushing.swap(true, SeqCst) {
        note!("leaves its message to the other thread");
        // The other thread will flush it.
        return;
    }
    while log.pending.load(SeqCst) > 0 {
        log.pending.fetch_sub(1, SeqCst);
        note!("flushes a message");
    }
    note!("finds nothing pending");
    log.flushing.store(false, SeqCst);
}
