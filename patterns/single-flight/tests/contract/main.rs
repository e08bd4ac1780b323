//! Tests of the guarantees of single-flight.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

#[path = "."]
mod channel {
    use single_flight::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use single_flight::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

mod mistakes;

#[test]
fn a_waiter_that_is_not_polled_delays_no_other_caller_in_the_channel_variant() {
    use tokio_test::{assert_pending, assert_ready_eq, task::spawn};

    let group = single_flight::channel::SingleFlight::new();
    let (finish, finished) = tokio::sync::oneshot::channel();
    let mut leader = spawn(group.run("key", async || finished.await.unwrap()));
    let mut neglected = spawn(group.run("key", async || 2));
    let mut waiter = spawn(group.run("key", async || 3));
    assert_pending!(leader.poll());
    assert_pending!(neglected.poll());
    assert_pending!(waiter.poll());

    finish.send(1).unwrap();
    assert_ready_eq!(leader.poll(), 1);
    assert_ready_eq!(waiter.poll(), 1);
    assert_ready_eq!(spawn(group.run("key", async || 4)).poll(), 4);
}
