//! After a call to a service has failed, a circuit breaker refuses all calls for a minute. Then a
//! single trial call should find out whether the service is back. Instead, all callers get through
//! at once.
//!
//! Fix `allow`. If the trial never reports its result, another one must be allowed a minute later.

use std::sync::Mutex;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Breaker {
    /// This is `None` while the service is healthy.
    paused_since: Mutex<Option<Instant>>,
}

impl Breaker {
    /// Returns whether the caller may call the service.
    pub fn allow(&self) -> bool {
        match *self.paused_since.lock().unwrap() {
            None => true,
            Some(since) => since.elapsed() >= PAUSE,
        }
    }

    pub fn report_failure(&self) {
        *self.paused_since.lock().unwrap() = Some(Instant::now());
    }

    pub fn report_success(&self) {
        *self.paused_since.lock().unwrap() = None;
    }
}
