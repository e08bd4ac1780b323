//! A race condition in tower's retry budget.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;
use std::time::Duration;

use tower::retry::budget::{Budget, TpsBudget};

/// The budget allows one retry. `withdraw` checks the balance and subtracts from it in two steps,
/// so both callers can get it. The overdraft is at most one retry per concurrent caller, which is
/// too small for a bug report.
#[test]
fn only_one_caller_gets_the_last_retry() {
    let time_to_live = Duration::from_secs(1);
    let min_retries_per_second = 1;
    let retries_per_request = 1.0;
    let budget = TpsBudget::new(time_to_live, min_retries_per_second, retries_per_request);

    thread::scope(|scope| {
        let other = scope.spawn(|| budget.withdraw());
        let granted = [budget.withdraw(), other.join().unwrap()];
        assert_ne!(granted, [true, true]);
    });
}
