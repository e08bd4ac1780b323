//! Solves the exercise `one-slot-queue`: a blocking queue with a capacity of one item.
//!
//! Producers and consumers wait on separate condition variables, so `notify_one` always wakes the
//! kind of thread that can use the change.

use std::sync::{Condvar, Mutex};

#[derive(Default)]
pub struct Queue {
    slot: Mutex<Option<u32>>,
    filled: Condvar,
    emptied: Condvar,
}

impl Queue {
    pub fn put(&self, item: u32) {
        let mut slot = self.slot.lock().unwrap();
        while slot.is_some() {
            slot = self.emptied.wait(slot).unwrap();
        }
        *slot = Some(item);
        self.filled.notify_one();
    }

    pub fn take(&self) -> u32 {
        let mut slot = self.slot.lock().unwrap();
        loop {
            if let Some(item) = slot.take() {
                self.emptied.notify_one();
                return item;
            }
            slot = self.filled.wait(slot).unwrap();
        }
    }
}
