//! Sells the seats of a hall, each once.

use std::sync::Mutex;

pub(crate) struct Hall {
    free: Mutex<Vec<u32>>,
}

impl Hall {
    pub(crate) fn new(seats: u32) -> Self {
        Self { free: Mutex::new((1..=seats).collect()) }
    }

    /// Chooses and removes a seat under one lock.
    pub(crate) fn sell(&self) -> Option<u32> {
        self.free.lock().unwrap().pop()
    }

    /// Has a race condition: it releases the lock between choosing and removing the seat.
    pub(crate) fn sell_carelessly(&self) -> Option<u32> {
        let seat = *self.free.lock().unwrap().last()?;
        self.free.lock().unwrap().pop();
        Some(seat)
    }
}
