#![doc = include_str!("../README.md")]
#![allow(
    unexpected_cfgs,
    reason = "`broadcast-hub` is a feature of the `concurrency-cookbook` crate"
)]

// In the `concurrency-cookbook` crate, `crate::broadcast_hub` is a module instead.
#[cfg(not(feature = "broadcast-hub"))]
use ::broadcast_hub;

pub mod channel;
pub mod lock;
#[cfg(feature = "redis")]
#[expect(clippy::disallowed_methods, reason = "no event announces that Redis is back")]
pub mod redis;
mod topic;

pub use lock::{PubSub, Subscriber};
pub use topic::{InvalidPattern, Message};
