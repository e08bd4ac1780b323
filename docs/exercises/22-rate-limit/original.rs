//! An API allows two requests within any 60 seconds. A client has a rate limiter for that, and yet
//! it sometimes sends four requests within two seconds.
//!
//! Fix `allow`. It should allow a request exactly if fewer than two were allowed in the last
//! minute.

use std::sync::Mutex;
use std::time::{Duration, Instant};

const LIMIT: usize = 2;
const MINUTE: Duration = Duration::from_mins(1);

pub struct RateLimiter {
    window: Mutex<Window>,
}

struct Window {
    start: Instant,
    requests: usize,
}

impl RateLimiter {
    pub fn start() -> Self {
        Self { window: Mutex::new(Window { start: Instant::now(), requests: 0 }) }
    }

    pub fn allow(&self) -> bool {
        let mut window = self.window.lock().unwrap();
        if window.start.elapsed() >= MINUTE {
            *window = Window { start: Instant::now(), requests: 0 };
        }
        window.requests += 1;
        window.requests <= LIMIT
    }
}
