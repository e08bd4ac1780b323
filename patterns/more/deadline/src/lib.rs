//! Deadline propagation, which gives a whole chain of calls one time budget.
//!
//! Pass a [`Deadline`] down to each call, or send it to another service with
//! [`Deadline::to_header`]. No call starts after it has passed.
//!
//! ```
//! use deadline::Deadline;
//! use std::time::Duration;
//!
//! #[tokio::main]
//! async fn main() {
//!     let deadline = Deadline::after(Duration::from_millis(10));
//!     let slow = tokio::time::sleep(Duration::from_secs(60));
//!     assert!(deadline.run(slow).await.is_err());
//!
//!     // The first call has used up the time of the second.
//!     assert!(deadline.run(async { "fast" }).await.is_err());
//! }
//! ```
//!
//! The recipe's page, `patterns/more/deadline/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

mod deadline;

pub use deadline::{Deadline, Exceeded, InvalidHeader};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
