//! A batcher, which turns many small writes into a few large ones.
//!
//! Producers add items to a [`Batcher`]. A batch comes out of [`Batches`] as soon as it reaches one
//! of its [`Limits`].
//!
//! ```
//! use batcher::{Limits, batcher};
//! use std::time::Duration;
//!
//! #[tokio::main]
//! async fn main() {
//!     let limits = Limits { items: 2, bytes: 1024, age: Duration::from_secs(1) };
//!     let (rows, mut batches) = batcher(limits, |row: &&str| row.len());
//!     rows.add("apples").await.unwrap();
//!     rows.add("pears").await.unwrap();
//!     assert_eq!(batches.next().await.unwrap(), ["apples", "pears"]);
//! }
//! ```
//!
//! There are two variants. In [`lock`], the default, the producers build the batch behind a mutex.
//! In [`channel`], the consumer builds it.
//!
//! The recipe's page, `patterns/more/batcher/README.md`, explains how they work and lists their
//! guarantees and the common mistakes.

pub mod channel;
pub mod lock;

#[doc(inline)]
pub use lock::{Batcher, Batches, Limits, SendError, TrySendError, batcher};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
