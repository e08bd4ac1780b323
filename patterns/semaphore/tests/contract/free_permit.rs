//! Tests of the lock variant's shortcut for a permit that is free.

use semaphore::lock::Semaphore;
use tokio::task::coop::{consume_budget, has_budget_remaining};
use tokio_test::{assert_pending, assert_ready, task};

#[test]
fn acquiring_a_free_permit_allocates_nothing() {
    let semaphore = Semaphore::new(1);
    let mut warm_up = task::spawn(semaphore.acquire());
    let mut caller = task::spawn(semaphore.acquire());
    // On some systems, the first use of a mutex or a thread-local variable allocates.
    drop(assert_ready!(warm_up.poll()));

    let allocations = allocation_counter::measure(|| drop(assert_ready!(caller.poll())));
    assert_eq!(allocations.count_total, 0);
}

#[tokio::test]
async fn a_caller_that_has_to_yield_is_not_overtaken_meanwhile() {
    let semaphore = Semaphore::new(1);
    while has_budget_remaining() {
        consume_budget().await;
    }

    let mut caller = task::spawn(semaphore.acquire());
    assert_pending!(caller.poll());
    assert!(semaphore.try_acquire().is_err());
}
