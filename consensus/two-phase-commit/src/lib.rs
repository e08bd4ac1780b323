#![doc = include_str!("../README.md")]

// `log.rs` imports it as `crate::wal`.
use ::wal;

mod admission;
pub mod channel;
#[cfg(any(feature = "mysql", feature = "postgres"))]
pub mod database;
mod dispatch;
pub mod embedded;
mod encoding;
mod error;
pub mod lock;
pub mod log;
#[cfg(feature = "mysql")]
mod mariadb;
mod participant;
#[cfg(feature = "postgres")]
mod postgres;
pub mod protocol;

pub use embedded::Embedded;
pub use error::{BoxError, CommitError, ParseError};
pub use lock::Coordinator;
#[cfg(feature = "mysql")]
pub use mariadb::MariaDb;
pub use participant::{Operations, Participant, Participants};
#[cfg(feature = "postgres")]
pub use postgres::{Postgres, PostgresSession};
pub use protocol::{Outcome, ParticipantId, Record, Resource, TxId};
