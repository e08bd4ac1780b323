#![doc = include_str!("../README.md")]

#[cfg(feature = "database")]
mod backlog;
#[cfg(feature = "database")]
mod claim;
#[cfg(feature = "database")]
pub mod database;
pub mod lock;
#[cfg(feature = "database")]
mod sql;
#[cfg(feature = "database")]
#[expect(
    clippy::disallowed_methods,
    reason = "`Drop` cannot wait for space in a channel, and reconnecting needs a delay"
)]
mod writer;

pub use lock::{JobQueue, Lease, Policy, Priority, TrySendError};
