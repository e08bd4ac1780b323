use std::thread;
use std::time::Duration;

use synchronoise::SignalEvent;

use crate::let_others_block;

/// A waiter that lost the first signal checks the event and then rejoins the wait list, so it
/// misses a signal between the two steps.
#[test]
fn two_signals_release_two_waiters() {
    let event = SignalEvent::auto(false);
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

/// At its deadline, `wait_timeout` reports the signal without consuming it.
#[test]
fn one_signal_is_consumed_once() {
    let event = SignalEvent::auto(false);
    thread::scope(|scope| {
        scope.spawn(|| event.signal());
        let first = event.wait_timeout(Duration::ZERO);
        let second = event.wait_timeout(Duration::ZERO);
        assert!(!(first && second), "both calls reported the signal");
    });
}
