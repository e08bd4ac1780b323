//! A hang when stopping the `EventDebouncer` of debounce.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::time::Duration;

use debounce::EventDebouncer;

use crate::let_others_block;

/// The debouncer's thread is parked until the next event. `stop` does not unpark it, so `join`
/// hangs.
#[test]
fn stop_ends_an_idle_thread() {
    let debouncer = EventDebouncer::new(Duration::ZERO, |_event: u32| ());
    let_others_block();
    debouncer.stop().join().unwrap();
}
