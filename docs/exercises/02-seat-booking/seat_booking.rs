//! A cinema sells its seats online. Now and then, two customers get the same seat.
//!
//! Fix `book`, so that each seat is sold once.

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
        let seat = *self.free_seats.lock().unwrap().last()?;
        self.free_seats.lock().unwrap().pop();
        Some(seat)
    }
}
