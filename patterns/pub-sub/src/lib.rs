#![doc = include_str!("../README.md")]

// `lock.rs` imports it as `crate::broadcast_hub`.
use ::broadcast_hub;

pub mod channel;
pub mod lock;
#[cfg(feature = "redis")]
#[expect(clippy::disallowed_methods, reason = "no event announces that Redis is back")]
pub mod redis;
mod topic;

pub use lock::{PubSub, Subscriber};
pub use topic::{InvalidPattern, Message};
