#![doc = include_str!("../README.md")]

#[cfg(feature = "database")]
#[path = "../../../patterns/job-queue/src/connection.rs"]
mod connection;
#[cfg(feature = "database")]
#[expect(clippy::disallowed_methods, reason = "a lease expires by the passing of time")]
pub mod database;

#[cfg(feature = "database")]
pub use database::{Holder, Lease, LeaseGuard};
