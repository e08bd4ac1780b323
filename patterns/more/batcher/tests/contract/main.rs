//! Tests of the batcher's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::time::Duration;

use batcher::TrySendError;

#[path = "."]
mod channel {
    use batcher::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use batcher::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "mistakes.rs"]
mod wrong_on_purpose;

#[test]
fn the_lock_variant_limits_the_queued_bytes() {
    let limits = batcher::lock::Limits { items: 100, bytes: 10, age: Duration::MAX };
    let (batcher, _batches) = batcher::lock::batcher(limits, |&size| size);
    batcher.try_add(4).unwrap();

    assert_eq!(batcher.try_add(7), Err(TrySendError::Full(7)));
    assert_eq!(batcher.try_add(1), Err(TrySendError::Full(1)), "it would overtake the larger item");
}
