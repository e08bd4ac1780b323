#![doc = include_str!("../README.md")]

#[expect(clippy::disallowed_methods, reason = "a lease expires by the passing of time")]
pub mod database;

pub use database::{Holder, Lease, LeaseGuard};
