//! Tests of the detectors' guarantees.
//!
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant and
//! imports that variant from `super`. (`#[path = "."]` finds the file in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::time::Duration;

mod mistakes;

/// The tests check once per step, which is often enough for both detectors below.
const STEP: Duration = Duration::from_millis(100);

#[path = "."]
mod fixed {
    use failure_detector::fixed as variant;
    mod guarantees;

    fn new_detector() -> variant::Detector<u32> {
        variant::Detector::new(10 * super::STEP)
    }
}

#[path = "."]
mod phi {
    use failure_detector::phi as variant;
    mod guarantees;

    fn new_detector() -> variant::Detector<u32> {
        variant::Detector::new(8.0, 2 * super::STEP)
    }
}

#[test]
#[should_panic(expected = "not zero")]
fn a_timeout_of_zero_is_rejected() {
    failure_detector::fixed::Detector::<u32>::new(Duration::ZERO);
}

#[test]
#[should_panic(expected = "positive threshold")]
fn a_threshold_that_is_not_a_number_is_rejected() {
    failure_detector::phi::Detector::<u32>::new(f64::NAN, STEP);
}

#[test]
#[should_panic(expected = "greater than zero")]
fn a_heartbeat_interval_of_zero_is_rejected() {
    failure_detector::phi::Detector::<u32>::new(8.0, Duration::ZERO);
}
