use std::time::Duration;

use debounce::EventDebouncer;

use crate::let_others_block;

/// The thread is parked until the next event, and `stop` does not unpark it.
#[test]
fn stop_ends_an_idle_thread() {
    let debouncer = EventDebouncer::new(Duration::ZERO, |_event: u32| ());
    let_others_block();
    debouncer.stop().join().unwrap();
}
