//! A queue that runs jobs with the same key in order, and jobs with different keys concurrently.
//!
//! A worker takes a [`JobGuard`] from the [`KeyedQueue`]. Dropping it lets the key's next job
//! start.
//!
//! ```
//! use keyed_queue::{KeyedQueue, Limits};
//!
//! #[tokio::main]
//! async fn main() {
//!     let queue = KeyedQueue::new(Limits { total: 10_000, per_key: 10_000 });
//!     queue.push("alice", "open account").await.unwrap();
//!     queue.push("alice", "deposit 100").await.unwrap();
//!     queue.push("bob", "open account").await.unwrap();
//!
//!     // Alice's deposit has to wait for her first job, but Bob does not.
//!     let _running = queue.next().await.unwrap();
//!     assert_eq!(*queue.next().await.unwrap().key(), "bob");
//! }
//! ```
//!
//! The recipe's page, `patterns/more/keyed-queue/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

pub mod lock;

#[doc(inline)]
pub use lock::{JobGuard, KeyedQueue, Limits, PushError};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
