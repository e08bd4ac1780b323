//! A queue has space for one item. Producers wait until it is empty, and consumers wait until it is
//! full. With several consumers, sometimes all threads wait forever.
//!
//! Fix the queue.

use std::sync::{Condvar, Mutex};

#[derive(Default)]
pub struct Queue {
    slot: Mutex<Option<u32>>,
    changed: Condvar,
}

impl Queue {
    pub fn put(&self, item: u32) {
        let mut slot = self.slot.lock().unwrap();
        while slot.is_some() {
            slot = self.changed.wait(slot).unwrap();
        }
        *slot = Some(item);
        self.changed.notify_one();
    }

    pub fn take(&self) -> u32 {
        let mut slot = self.slot.lock().unwrap();
        loop {
            if let Some(item) = slot.take() {
                self.changed.notify_one();
                return item;
            }
            slot = self.changed.wait(slot).unwrap();
        }
    }
}
