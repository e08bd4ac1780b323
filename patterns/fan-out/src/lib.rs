#![doc = include_str!("../README.md")]

pub mod channel;
pub mod fast;
pub mod joined;
pub mod lock;

pub use lock::{as_completed, fan_out};
