#![doc = include_str!("../README.md")]
#![expect(clippy::disallowed_methods, reason = "a backoff waits for time to pass")]

mod retry;

pub use retry::{Next, Policy, Retry, parse_retry_after};
