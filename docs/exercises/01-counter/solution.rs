use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub struct Counter {
    // An atomic is a number that threads can share without a lock. Each call of one of its methods
    // is a single step, which no other thread can interrupt. The methods also take an `Ordering`.
    // `SeqCst` is always a safe choice for that, and it is not the bug.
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
