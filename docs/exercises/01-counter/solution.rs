//! Solves the exercise `counter`: a byte counter that threads share without a lock.
//!
//! `fetch_add` reads and writes the counter in one atomic step, so no other thread's update can
//! fall between the two and be lost.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub struct Counter {
    // An atomic is a number that threads can share without a lock. Each call of a method, such as
    // `load`, `store`, `swap` or `fetch_add`, is one step that no other thread can interrupt. The
    // `Ordering` lets experts trade guarantees for speed. `SeqCst` is safe, and is not the bug.
    bytes: AtomicU64,
}

impl Counter {
    pub fn add(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::SeqCst);
    }

    pub fn total(&self) -> u64 {
        self.bytes.load(Ordering::SeqCst)
    }
}
