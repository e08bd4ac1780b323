#![doc = include_str!("../README.md")]

#[cfg(feature = "database")]
#[expect(clippy::disallowed_methods, reason = "a lease expires by the passing of time")]
pub mod database;

#[cfg(feature = "database")]
pub use database::{Lease, LeaseGuard};
