//! Solves the exercise `connection-limit`: a limit on concurrent requests that never leaks a
//! connection.
//!
//! A guard releases the connection in its `Drop`, which runs whether the request succeeds, returns
//! an error or panics.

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
        let _permit = Permit { limit: self };
        request()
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

/// Releases a connection when it is dropped.
struct Permit<'a> {
    limit: &'a Limit,
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.limit.release();
    }
}
