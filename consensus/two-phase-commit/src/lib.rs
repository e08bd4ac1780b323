//! Two-phase commit, with which a transaction commits in several stores or in none of them.
//!
//! A [`Coordinator`] asks each [`Participant`] to prepare and vote, and commits only if all vote
//! yes. [`Embedded`] makes a participant of data in this process, and the feature `postgres` adds
//! `Postgres` for a database.
//!
//! ```
//! use std::sync::Arc;
//! use two_phase_commit::{BoxError, Coordinator, Embedded, Outcome, Resource, log::MemoryLog};
//!
//! struct Vacancies(u32);
//!
//! impl Resource for Vacancies {
//!     fn prepare(&mut self, _guest: &str) -> Result<(), BoxError> {
//!         self.0 = self.0.checked_sub(1).ok_or("sold out")?;
//!         Ok(())
//!     }
//!
//!     fn decide(&mut self, _guest: &str, outcome: Outcome) {
//!         if outcome == Outcome::Aborted {
//!             self.0 += 1;
//!         }
//!     }
//! }
//!
//! fn main() -> Result<(), BoxError> {
//!     let flight = Arc::new(Embedded::open(1, MemoryLog::default(), Vacancies(1))?);
//!     let hotel = Arc::new(Embedded::open(2, MemoryLog::default(), Vacancies(0))?);
//!     let log = MemoryLog::default();
//!     let coordinator = Coordinator::open(log, vec![flight.clone(), hotel.clone()])?;
//!
//!     // The hotel votes no, so the flight gets its seat back.
//!     assert!(coordinator.commit([flight.operation("Ann"), hotel.operation("Ann")]).is_err());
//!     assert_eq!(flight.read(|seats| seats.0), 1);
//!     Ok(())
//! }
//! ```
//!
//! There are two variants of the coordinator, which both follow the [`protocol`]. [`lock`] is the
//! default, and keeps the state behind a mutex. [`channel`] gives it to one thread.
//!
//! The recipe's page, `consensus/two-phase-commit/README.md`, lists the guarantees and the common
//! mistakes, and says what to do when the coordinator is down.

// `log.rs` imports it as `crate::wal`.
use ::wal;

pub mod channel;
mod embedded;
mod error;
pub mod lock;
pub mod log;
mod participant;
#[cfg(feature = "postgres")]
mod postgres;
pub mod protocol;

pub use embedded::Embedded;
pub use error::{BoxError, CommitError, PrepareError};
#[doc(inline)]
pub use lock::Coordinator;
pub use participant::{Operation, Participant};
#[cfg(feature = "postgres")]
pub use postgres::Postgres;
#[doc(inline)]
pub use protocol::{Outcome, ParticipantId, Resource, TxId};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
