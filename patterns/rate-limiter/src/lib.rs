#![doc = include_str!("../README.md")]
#![expect(clippy::disallowed_methods, reason = "a rate limiter waits for time to pass")]

mod bucket;
pub mod channel;
pub mod keyed;
pub mod lock;
mod rate;
#[cfg(feature = "redis")]
pub mod redis;

pub use bucket::RateLimited;
pub use keyed::PerKey;
pub use lock::RateLimiter;
pub use rate::Rate;
