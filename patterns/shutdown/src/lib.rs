#![doc = include_str!("../README.md")]

pub mod channel;
pub mod lock;
mod signal;
mod timeout;

pub use lock::Shutdown;
pub use signal::signal;
