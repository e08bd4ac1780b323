#![doc = include_str!("../README.md")]

#[expect(clippy::disallowed_methods, reason = "`Drop` cannot wait for space in a channel")]
pub mod channel;
#[cfg(feature = "database")]
pub mod database;
pub mod lock;
#[cfg(feature = "database")]
#[expect(clippy::disallowed_methods, reason = "SQLite does not announce that a file is unlocked")]
mod sql;
#[cfg(feature = "database")]
#[expect(
    clippy::disallowed_methods,
    reason = "`Drop` cannot wait for space in a channel, and reconnecting needs a delay"
)]
mod writer;

pub use lock::{JobQueue, Lease, Policy, Priority};
