//! Solves the exercise `rate-limit`: a rate limiter with a sliding window.
//!
//! It remembers when each request of the last minute was allowed, so there is no window boundary at
//! which a count is reset. Checking and recording happen under one lock.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::{Duration, Instant};

const LIMIT: usize = 2;
const MINUTE: Duration = Duration::from_mins(1);

pub struct RateLimiter {
    /// When the recent requests were allowed, oldest first.
    allowed: Mutex<VecDeque<Instant>>,
}

impl RateLimiter {
    pub fn start() -> Self {
        Self { allowed: Mutex::default() }
    }

    pub fn allow(&self) -> bool {
        let mut allowed = self.allowed.lock().unwrap();
        allowed.retain(|time| time.elapsed() < MINUTE);
        if allowed.len() == LIMIT {
            return false;
        }
        allowed.push_back(Instant::now());
        true
    }
}
