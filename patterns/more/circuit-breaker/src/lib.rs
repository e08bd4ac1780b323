//! A circuit breaker, which stops calling a service that keeps failing.
//!
//! Once the failure rate reaches the limit in its [`Policy`], a [`CircuitBreaker`] rejects calls.
//! From time to time it lets one through, to see whether the service is back.
//!
//! ```
//! use circuit_breaker::{CallError, CircuitBreaker, Policy};
//!
//! #[tokio::main]
//! async fn main() {
//!     let breaker = CircuitBreaker::new(Policy { min_calls: 1, ..Policy::default() });
//!     let fetch = async || Err::<u32, _>("the service is down");
//!
//!     let first = breaker.call(fetch(), Result::is_err).await;
//!     assert!(matches!(first, Ok(Err("the service is down"))));
//!     let second = breaker.call(fetch(), Result::is_err).await;
//!     assert!(matches!(second, Err(CallError::Open)));
//! }
//! ```
//!
//! The recipe's page, `patterns/more/circuit-breaker/README.md`, explains how it works and lists
//! its guarantees and the common mistakes.

mod breaker;

pub use breaker::{CallError, CircuitBreaker, Policy, State};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
