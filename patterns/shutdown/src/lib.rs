#![doc = include_str!("../README.md")]

pub mod lock;
mod signal;
mod timeout;
#[cfg(feature = "tokio-util")]
mod token;

pub use lock::Shutdown;
pub use signal::signal;
