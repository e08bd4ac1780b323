#![doc = include_str!("../README.md")]

pub mod channel;
pub mod lock;

pub use channel::{JoinHandle, Limits, Pool, TrySendError};
