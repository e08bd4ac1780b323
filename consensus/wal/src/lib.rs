#![doc = include_str!("../README.md")]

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
pub use writer::Counts;
