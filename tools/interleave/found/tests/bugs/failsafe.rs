//! A race condition between the callbacks of failsafe's circuit breaker.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use failsafe::{CircuitBreaker, Config, Instrument, backoff, failure_policy};

/// Tracks the breaker's state through its callbacks.
#[derive(Clone, Default)]
struct Gauge {
    is_open: Arc<AtomicBool>,
}

impl Instrument for Gauge {
    fn on_call_rejected(&self) {}

    fn on_half_open(&self) {}

    fn on_open(&self) {
        self.is_open.store(true, SeqCst);
    }

    fn on_closed(&self) {
        self.is_open.store(false, SeqCst);
    }
}

/// One call closes the breaker and another opens it again. The callbacks run after the lock is
/// released, so they can arrive in the opposite order. The crate does not document an order.
#[test]
fn state_changes_are_reported_in_order() {
    let cooldown = Duration::from_secs(1);
    let policy = failure_policy::consecutive_failures(1, backoff::constant(cooldown));
    let gauge = Gauge::default();
    let breaker = Config::new().failure_policy(policy).instrument(gauge.clone()).build();

    // Open the breaker, and wait until it permits calls again.
    let _ = breaker.call(|| Err::<(), ()>(()));
    thread::sleep(2 * cooldown);

    thread::scope(|scope| {
        scope.spawn(|| breaker.call(|| Err::<(), ()>(())));
        let _ = breaker.call(|| Ok::<(), ()>(()));
    });

    assert_eq!(gauge.is_open.load(SeqCst), !breaker.is_call_permitted());
}
