//! Cleanup that follows an await does not run if the future is cancelled.
//!
//! `handle` counts the requests in flight, and never decrements the count if it is dropped while it
//! responds. `handle_fixed` decrements it in a destructor.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use cancel_anywhere::{Checker, Coverage, Failure, cancel_anywhere};
use tokio::time::sleep;

async fn handle(in_flight: &AtomicUsize) {
    in_flight.fetch_add(1, SeqCst);
    respond().await;
    in_flight.fetch_sub(1, SeqCst);
}

struct Decrement<'a>(&'a AtomicUsize);

impl Drop for Decrement<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

async fn handle_fixed(in_flight: &AtomicUsize) {
    in_flight.fetch_add(1, SeqCst);
    let _decrement = Decrement(in_flight);
    respond().await;
}

async fn respond() {
    sleep(Duration::from_millis(5)).await;
}

/// Cancels `handle` at every await, and checks that the count is back at 0.
fn check(handle: impl AsyncFn(&AtomicUsize) + Send + Sync + 'static) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let in_flight = AtomicUsize::new(0);
        cancel_anywhere(handle(&in_flight)).await;
        assert!(in_flight.load(SeqCst) == 0, "the request still counts as in flight");
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(handle), TRACE);
}

#[test]
fn the_fix_passes() {
    check(handle_fixed).unwrap();
}

const TRACE: &str = r"
counter.rs:43  cancel_anywhere(handle(&in_flight)).await;
counter.rs:17  respond().await;
counter.rs:36  sleep(Duration::from_millis(5)).await;
               ---- cancelled here ----
counter.rs:44  panicked: the request still counts as in flight
";
