//! A supervisor, which restarts a long-lived task when it panics or returns.
//!
//! A [`Supervisor`] reports each [`Failure`]. If a task fails more often than its [`Policy`]
//! allows, the supervisor gives up and starts the shutdown.
//!
//! ```
//! use shutdown::Shutdown;
//! use supervisor::{Policy, Supervisor};
//!
//! #[tokio::main]
//! async fn main() {
//!     let shutdown = Shutdown::new();
//!     let supervisor = Supervisor::new(&shutdown, |failure| eprintln!("{failure}"));
//!
//!     // This task always fails, so the supervisor gives up after two restarts.
//!     let policy = Policy { max_restarts: 2, ..Policy::default() };
//!     supervisor.spawn("prices", policy, |_| async { "connection refused" });
//!     shutdown.stopped().await;
//! }
//! ```
//!
//! The recipe's page, `patterns/more/supervisor/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

#![expect(clippy::disallowed_methods, reason = "a backoff waits for time itself to pass")]

// `supervisor.rs` imports it as `crate::shutdown`.
use ::shutdown;

mod supervisor;

pub use supervisor::{Failure, Policy, Supervisor};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
