//! Retries with exponential backoff, jitter and a budget that all callers share.
//!
//! A [`Retry`] repeats a call as often as its [`Policy`] allows. After each attempt, your function
//! looks at the result and returns what to do [`Next`].
//!
//! ```
//! use retry::{Next, Policy, Retry};
//!
//! #[tokio::main]
//! async fn main() {
//!     let mut results = [Err("busy"), Ok(7)].into_iter();
//!     let fetch = || std::future::ready(results.next().unwrap());
//!
//!     let retry = Retry::new(Policy::default());
//!     let result = retry.run(fetch, |result| match result {
//!         Err("busy") => Next::Retry,
//!         _ => Next::Return,
//!     });
//!     assert_eq!(result.await, Ok(7));
//! }
//! ```
//!
//! The recipe's page, `patterns/more/retry/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

#![expect(clippy::disallowed_methods, reason = "a backoff waits for time to pass")]

mod retry;

pub use retry::{Next, Policy, Retry, parse_retry_after};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
