#![doc = include_str!("../README.md")]

pub mod channel;
pub mod lock;
#[cfg(feature = "redis")]
#[expect(clippy::disallowed_methods, reason = "no event announces that Redis is back")]
pub mod redis;
mod topic;

pub use lock::{PubSub, Subscriber};
pub use topic::{InvalidPattern, Message};
