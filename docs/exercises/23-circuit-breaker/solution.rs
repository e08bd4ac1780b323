//! Solves the exercise `circuit-breaker`: a circuit breaker that allows one trial call at a time.
//!
//! The caller that finds the pause over starts a new one under the same lock, so all others are
//! refused. If the trial never reports its result, that pause ends too and allows the next trial.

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
        let mut paused_since = self.paused_since.lock().unwrap();
        match *paused_since {
            None => true,
            Some(since) if since.elapsed() >= PAUSE => {
                // This caller makes the trial, and a new pause begins for the others.
                *paused_since = Some(Instant::now());
                true
            }
            Some(_) => false,
        }
    }

    pub fn report_failure(&self) {
        *self.paused_since.lock().unwrap() = Some(Instant::now());
    }

    pub fn report_success(&self) {
        *self.paused_since.lock().unwrap() = None;
    }
}
