//! Tests of the semaphore's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

#[path = "."]
mod channel {
    use semaphore::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use semaphore::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[test]
fn try_acquire_does_not_overtake_a_woken_waiter_in_the_lock_variant() {
    let semaphore = semaphore::lock::Semaphore::new(2);
    let held = semaphore.try_acquire_many(2);
    let mut waiter = tokio_test::task::spawn(semaphore.acquire_many(2));
    tokio_test::assert_pending!(waiter.poll());

    drop(held);
    assert!(semaphore.try_acquire().is_err());
}
