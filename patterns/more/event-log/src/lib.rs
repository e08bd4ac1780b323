//! An event log, which is an append-only list of everything that has happened.
//!
//! An [`EventLog`] stores each [`Event`] in SQLite, as part of a stream. An append succeeds only if
//! the stream has the number of events that the caller expects.
//!
//! ```
//! let log = event_log::EventLog::open(":memory:").unwrap();
//! log.append("seat 7", 0, &["sold to Anna"]).unwrap();
//!
//! // The stream is no longer empty, so the seat is not sold twice.
//! assert!(log.append("seat 7", 0, &["sold to Bert"]).is_err());
//! assert_eq!(log.read_stream("seat 7").unwrap()[0].body, "sold to Anna");
//! ```
//!
//! The feature `database` adds an async variant, which also runs on PostgreSQL.
//!
//! The recipe's page, `patterns/more/event-log/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

#[cfg(feature = "database")]
pub mod database;
pub mod log;

#[doc(inline)]
pub use log::{AppendError, Event, EventLog};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
