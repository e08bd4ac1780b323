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
