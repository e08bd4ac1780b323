//! Tests of the batcher's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::time::Duration;

use tokio::sync::mpsc::error::TrySendError;
use tokio_test::task::spawn;
use tokio_test::{assert_pending, assert_ready_eq};

#[path = "."]
mod channel {
    use batcher::channel as variant;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use batcher::lock as variant;
    mod guarantees;
    mod stress;
}

mod mistakes;

#[test]
fn the_lock_variant_limits_the_queued_bytes() {
    let limits = batcher::lock::Limits { items: 100, bytes: 10, age: Duration::MAX };
    let (batcher, _batches) = batcher::lock::batcher(limits, |&size| size);
    batcher.try_add(4).unwrap();

    assert_eq!(batcher.try_add(7), Err(TrySendError::Full(7)));
    assert_eq!(batcher.try_add(1), Err(TrySendError::Full(1)), "it would overtake the larger item");
}

#[tokio::test(start_paused = true)]
async fn the_channel_variant_serves_waiting_producers_first() {
    let limits = batcher::channel::Limits { items: 1, bytes: 10, age: Duration::MAX };
    let (batcher, mut batches) = batcher::channel::batcher(limits, |_| 1);
    batcher.try_add(1).unwrap();
    let mut waiter = spawn(batcher.add(2));
    assert_pending!(waiter.poll());

    assert_ready_eq!(spawn(batches.next()).poll(), Some(vec![1]));
    assert_eq!(batcher.try_add(3), Err(TrySendError::Full(3)));
}
