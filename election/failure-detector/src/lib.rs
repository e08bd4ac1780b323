//! A failure detector, which suspects a node once its heartbeats have stopped.
//!
//! A [`Detector`] has no clock, so each call passes the time. Check it at least four times per
//! timeout.
//!
//! ```
//! use failure_detector::Detector;
//! use std::time::Duration;
//!
//! let mut detector = Detector::new(Duration::from_secs(4));
//! detector.heartbeat("db-1", Duration::ZERO);
//! for second in 1..=4 {
//!     assert!(detector.check(Duration::from_secs(second)).is_empty());
//! }
//! assert_eq!(detector.check(Duration::from_secs(5)), ["db-1"]);
//! ```
//!
//! The recipe's page, `election/failure-detector/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

pub mod fixed;

#[doc(inline)]
pub use fixed::Detector;

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
