//! Solves the exercise `seat-booking`: a cinema that sells each seat once.
//!
//! `pop` finds a free seat and removes it while the lock is held, so no other customer can take the
//! seat between the check and the removal.

use std::sync::Mutex;

pub struct Cinema {
    free_seats: Mutex<Vec<u32>>,
}

impl Cinema {
    pub fn new(seats: Vec<u32>) -> Self {
        Self { free_seats: Mutex::new(seats) }
    }

    /// Returns the number of a free seat, or `None` if all are sold.
    pub fn book(&self) -> Option<u32> {
        self.free_seats.lock().unwrap().pop()
    }
}
