//! The threads of a web server count the bytes that they send. At the end of the day, the total is
//! too low.
//!
//! Fix `add`, so that every byte is counted. You may use any method of `AtomicU64`, or a `Mutex`.
//! If atomics are new to you, read `docs/atomics.md` first.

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
        let before = self.bytes.load(Ordering::SeqCst);
        self.bytes.store(before + bytes, Ordering::SeqCst);
    }

    pub fn total(&self) -> u64 {
        self.bytes.load(Ordering::SeqCst)
    }
}
