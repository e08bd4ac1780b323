//! A connection pool, which reuses resources that are expensive to create.
//!
//! A [`Pool`] limits how many exist, makes callers wait while all are in use, and discards those
//! that may be broken.
//!
//! ```
//! use std::io::{self, Write};
//!
//! #[tokio::main]
//! async fn main() {
//!     let connect = async || io::Result::Ok(Vec::<u8>::new());
//!     let check = async |connection| Some(connection);
//!     let is_fatal = |_: &io::Error| true;
//!     let pool = pool::Pool::new(10, connect, check, is_fatal);
//!
//!     // The second call reuses the connection of the first.
//!     pool.run(async |connection| writeln!(connection, "hello")).await.unwrap();
//!     pool.run(async |connection| writeln!(connection, "again")).await.unwrap();
//!     assert_eq!(pool.size(), 1);
//! }
//! ```
//!
//! The recipe's page, `patterns/more/pool/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

pub mod lock;

#[doc(inline)]
pub use lock::Pool;

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
