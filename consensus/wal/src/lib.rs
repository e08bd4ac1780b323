//! A write-ahead log, which makes changes survive a crash.
//!
//! [`Wal::force`] returns once each [`Record`] is on the disk, and concurrent callers share one
//! sync. After a restart, [`Wal::open`] replays the records.
//!
//! ```
//! use wal::{Options, Record, Wal};
//!
//! const DEPOSIT: u8 = 1;
//! let directory = tempfile::tempdir().unwrap();
//! let options = Options::new(7);
//! let (log, _) = Wal::open(directory.path(), &options, |_| ()).unwrap();
//! log.force(&[Record::new(DEPOSIT, &[50])]).unwrap();
//! drop(log);
//!
//! let mut balance = 0;
//! Wal::open(directory.path(), &options, |entry| balance += entry.body[0]).unwrap();
//! assert_eq!(balance, 50);
//! ```
//!
//! The recipe's page, `consensus/wal/README.md`, explains how it works and lists its guarantees and
//! the common mistakes.

mod disk;
mod error;
mod format;
mod options;
mod recover;
mod wal;
mod writer;

pub use error::{AppendError, Failed, OpenError};
pub use format::{Entry, Record};
pub use options::Options;
pub use recover::{Recovery, TornWrite};
pub use wal::Wal;

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
