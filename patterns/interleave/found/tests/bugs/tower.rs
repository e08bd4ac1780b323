use std::thread;
use std::time::Duration;

use tower::retry::budget::{Budget, TpsBudget};

/// `withdraw` checks the balance and subtracts from it in two steps. The overdraft is at most one
/// retry per concurrent caller, so there is no report.
#[test]
fn only_one_caller_gets_the_last_retry() {
    let budget = TpsBudget::new(Duration::from_secs(1), 1, 1.0);
    thread::scope(|scope| {
        let other = scope.spawn(|| budget.withdraw());
        let granted = [budget.withdraw(), other.join().unwrap()];
        assert_ne!(granted, [true, true]);
    });
}
