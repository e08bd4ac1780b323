//! Well-known concurrency bugs in circuit breakers.
//!
//! `fails` runs a scenario under the `interleave` model checker and returns a thread schedule that
//! makes it panic or deadlock. `note!` adds a line to that schedule's trace, and `matches` compares
//! the trace with the stored one that the book shows. `main.rs` replaces `std` with the checker's
//! version.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Barrier, Mutex};
use std::time::Duration;

use interleave::{block_on, fails, note};
use tokio::time::{self, Instant};

use crate::on_two_threads;

const COOLDOWN: Duration = Duration::from_secs(1);

/// A naive breaker that has already opened.
enum Naive {
    Open(Instant),
    HalfOpen,
}

impl Naive {
    fn after_the_cooldown() -> Arc<Mutex<Self>> {
        let breaker = Self::Open(Instant::now());
        block_on(time::sleep(COOLDOWN));
        Arc::new(Mutex::new(breaker))
    }

    /// Returns whether a call may start.
    fn admit(&mut self) -> bool {
        match self {
            Self::Open(since) if since.elapsed() < COOLDOWN => return false,
            Self::Open(_) => *self = Self::HalfOpen,
            // Meant to let one request through, but it lets all of them through.
            Self::HalfOpen => {}
        }
        true
    }
}

/// The breaker holds its lock during the call.
///
/// The service then gets one call at a time, however many it could handle, and two calls that depend
/// on each other deadlock. Lock only to read and update the state.
#[test]
fn holding_the_lock_serializes_all_calls() {
    let schedule = fails(|| {
        let breaker = Naive::after_the_cooldown();
        let both_running = Arc::new(Barrier::new(2));
        on_two_threads(move || {
            let mut state = breaker.lock().unwrap();
            let admitted = state.admit();
            if admitted {
                note!("calls the service");
                both_running.wait();
            }
        });
    });
    schedule.matches("tests/schedules/holding_the_lock_serializes_all_calls.txt");
}

/// The breaker releases its lock during the call, but does not record that a probe is running.
///
/// Every caller that arrives while it is half-open reaches a service that may still be down. Let the
/// first caller through and reject the others.
#[test]
fn half_open_lets_every_caller_through() {
    let schedule = fails(|| {
        let breaker = Naive::after_the_cooldown();
        let calls = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&calls);
        on_two_threads(move || {
            let admitted = breaker.lock().unwrap().admit();
            if admitted {
                note!("calls the service, which is still down");
                counter.fetch_add(1, SeqCst);
                *breaker.lock().unwrap() = Naive::Open(Instant::now());
            }
        });
        let calls = calls.load(SeqCst);
        assert!(calls == 1, "{calls} calls reached a service that is down");
    });
    schedule.matches("tests/schedules/half_open_lets_every_caller_through.txt");
}
