#![doc = include_str!("../README.md")]

pub mod channel;
pub mod in_task;
pub mod lock;

pub use in_task::{FanOut, fan_out};
