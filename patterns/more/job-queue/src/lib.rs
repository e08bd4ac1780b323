//! A job queue with priorities, retries and a dead-letter queue.
//!
//! A worker takes a [`Lease`] on a job from the [`JobQueue`]. Unless it calls [`Lease::done`], the
//! job is retried as often as the [`Policy`] allows.
//!
//! ```
//! use job_queue::{JobQueue, Policy, Priority};
//!
//! #[tokio::main]
//! async fn main() {
//!     let queue = JobQueue::new(Policy::default());
//!     queue.push(Priority::Low, "newsletter").await;
//!     queue.push(Priority::High, "password reset").await;
//!
//!     let job = queue.next().await;
//!     assert_eq!(*job, "password reset");
//!     job.done();
//! }
//! ```
//!
//! The feature `database` adds a variant that stores the jobs in SQLite or PostgreSQL.
//!
//! The recipe's page, `patterns/more/job-queue/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

#[cfg(feature = "database")]
mod backlog;
#[cfg(feature = "database")]
mod claim;
#[cfg(feature = "database")]
pub mod database;
pub mod lock;
#[cfg(feature = "database")]
mod sql;
#[cfg(feature = "database")]
#[expect(
    clippy::disallowed_methods,
    reason = "`Drop` cannot wait for space in a channel, and reconnecting needs a delay"
)]
mod writer;

#[doc(inline)]
pub use lock::{JobQueue, Lease, Policy, Priority, TrySendError};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
