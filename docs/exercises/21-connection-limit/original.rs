//! A client limits how many requests it has open at the same time. After some days no request
//! starts any more, although none is open.
//!
//! Fix `run`, so that a connection is free again however its request ends.

use std::sync::{Condvar, Mutex};

pub struct Limit {
    free: Mutex<usize>,
    released: Condvar,
}

impl Limit {
    pub fn new(connections: usize) -> Self {
        Self { free: Mutex::new(connections), released: Condvar::new() }
    }

    /// Waits for a free connection, and makes the request.
    pub fn run(&self, request: impl FnOnce() -> Result<u32, String>) -> Result<u32, String> {
        self.acquire();
        let response = request()?;
        self.release();
        Ok(response)
    }

    fn acquire(&self) {
        let mut free = self.free.lock().unwrap();
        while *free == 0 {
            free = self.released.wait(free).unwrap();
        }
        *free -= 1;
    }

    fn release(&self) {
        *self.free.lock().unwrap() += 1;
        self.released.notify_one();
    }
}
