//! Race conditions in the automatic `SignalEvent` of synchronoise, which should release exactly one
//! waiter per signal.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;
use std::time::Duration;

use synchronoise::SignalEvent;

use crate::let_others_block;

const INITIALLY_SIGNALED: bool = false;

/// A waiter that lost the first signal checks the event and then rejoins the wait list, so it
/// misses a signal between the two steps.
#[test]
fn two_signals_release_two_waiters() {
    let event = SignalEvent::auto(INITIALLY_SIGNALED);
    let wait_and_signal = || {
        event.wait();
        event.signal();
    };

    thread::scope(|scope| {
        scope.spawn(wait_and_signal);
        let_others_block();
        event.signal();
        wait_and_signal();
    });
}

/// At its deadline, `wait_timeout` reports a signal without consuming it, so the next call reports
/// the same signal again.
#[test]
fn one_signal_is_consumed_once() {
    let event = SignalEvent::auto(INITIALLY_SIGNALED);

    thread::scope(|scope| {
        scope.spawn(|| event.signal());
        let first = event.wait_timeout(Duration::ZERO);
        let second = event.wait_timeout(Duration::ZERO);
        assert!(!(first && second), "both calls reported the signal");
    });
}
