//! Tests whether async code is cancel safe.
//!
//! [`holds`] reruns a test once for every point at which a future that is wrapped in
//! [`cancel_anywhere()`] can be dropped. If a run fails, it shows the await at which that happened.
//! A [`Checker`] changes the defaults.
//!
//! ```
//! use cancel_anywhere::{cancel_anywhere, holds};
//!
//! // Call this from a plain `#[test]`.
//! holds(async || {
//!     let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
//!     sender.send(7).await.unwrap();
//!
//!     // If `recv` was cancelled, the message must still be there.
//!     if cancel_anywhere(receiver.recv()).await.is_none() {
//!         assert_eq!(receiver.try_recv(), Ok(7));
//!     }
//! });
//! ```
//!
//! The crate's page, `tools/cancel-anywhere/README.md`, shows a bug with its trace, and explains
//! how to write a test.

mod budget;
mod checker;
mod io;
mod mark;
mod plan;
mod record;
mod run;
mod stack;
mod trace;
mod waker;

pub use checker::{Checker, Coverage, Failure, holds};
pub use io::ByteByByte;
pub use mark::{cancel_anywhere, stall_anywhere};

/// Runs the code on the crate's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
