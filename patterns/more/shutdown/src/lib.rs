//! Graceful shutdown, which tells tasks to stop and waits for them, up to a timeout.
//!
//! A [`Shutdown`] tracks the tasks that it spawns. [`signal()`] waits for Ctrl-C or SIGTERM.
//!
//! ```
//! use shutdown::Shutdown;
//! use std::time::Duration;
//!
//! #[tokio::main]
//! async fn main() {
//!     let shutdown = Shutdown::new();
//!     // This task ends when it is told to stop.
//!     shutdown.spawn("worker", shutdown.stopped());
//!
//!     let unfinished = shutdown.finish(Duration::from_secs(10)).await;
//!     assert!(unfinished.is_empty());
//! }
//! ```
//!
//! The recipe's page, `patterns/more/shutdown/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

pub mod lock;
mod signal;
mod timeout;
#[cfg(feature = "tokio-util")]
mod token;

#[doc(inline)]
pub use lock::Shutdown;
pub use signal::signal;

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
