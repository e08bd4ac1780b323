//! A queue that passes frames of bytes from one thread to another without copying them.
//!
//! The [`Writer`] reserves a [`Grant`], fills it in place and commits it. The [`Reader`] borrows
//! those same bytes.
//!
//! ```
//! let (mut writer, mut reader) = byte_queue::byte_queue(1024);
//! std::thread::spawn(move || {
//!     let mut grant = writer.grant(5).unwrap();
//!     grant.as_mut().copy_from_slice(b"hello");
//!     grant.commit(5).unwrap();
//! });
//! assert_eq!(reader.read().unwrap(), b"hello");
//! ```
//!
//! The recipe's page, `patterns/more/byte-queue/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

pub mod lock;

#[doc(inline)]
pub use lock::{Disconnected, Grant, Reader, Writer, byte_queue};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
