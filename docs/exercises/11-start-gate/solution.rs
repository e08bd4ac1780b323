//! Solves the exercise `start-gate`: a gate at which requests wait until the server has started.
//!
//! Opening the gate lets every waiter continue, so `open` wakes them all with `notify_all`. A
//! request that arrives later sees the flag and does not wait.

use std::sync::{Condvar, Mutex};

#[derive(Default)]
pub struct Gate {
    is_open: Mutex<bool>,
    opened: Condvar,
}

impl Gate {
    pub fn open(&self) {
        *self.is_open.lock().unwrap() = true;
        self.opened.notify_all();
    }

    /// Blocks until the gate is open.
    pub fn pass(&self) {
        let mut is_open = self.is_open.lock().unwrap();
        while !*is_open {
            is_open = self.opened.wait(is_open).unwrap();
        }
    }
}
