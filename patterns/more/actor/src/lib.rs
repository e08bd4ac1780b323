//! An actor, which is a task that owns some state and handles one message at a time.
//!
//! Implement [`Actor`] for the state and [`spawn`] it. Other tasks reach it through a [`Handle`].
//!
//! ```
//! struct Counter(u64);
//!
//! impl actor::Actor for Counter {
//!     type Message = u64;
//!     type Reply = u64;
//!
//!     async fn handle(&mut self, amount: u64) -> u64 {
//!         self.0 += amount;
//!         self.0
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() {
//!     let (counter, _finished) = actor::spawn(Counter(2), 32);
//!     assert_eq!(counter.call(3).await.unwrap(), 5);
//! }
//! ```
//!
//! The recipe's page, `patterns/more/actor/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

mod channel;

pub use channel::{Actor, Handle, SendError, Stopped, spawn};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
