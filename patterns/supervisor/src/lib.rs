#![doc = include_str!("../README.md")]
#![expect(clippy::disallowed_methods, reason = "a backoff waits for time itself to pass")]
#![allow(unexpected_cfgs, reason = "`shutdown` is a feature of the `concurrency-cookbook` crate")]

// In the `concurrency-cookbook` crate, `crate::shutdown` is a module instead.
#[cfg(not(feature = "shutdown"))]
use ::shutdown;

mod supervisor;

pub use supervisor::{Failure, Policy, Supervisor};
