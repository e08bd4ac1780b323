#![doc = include_str!("../README.md")]

#[expect(clippy::disallowed_methods, reason = "`Drop` cannot wait for space in a channel")]
pub mod channel;
pub mod lock;

pub use lock::{JobGuard, KeyedQueue, Limits, PushError};
