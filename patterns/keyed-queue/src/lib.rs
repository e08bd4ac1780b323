#![doc = include_str!("../README.md")]

pub mod lock;

pub use lock::{JobGuard, KeyedQueue, Limits, PushError};
