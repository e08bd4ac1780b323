#![doc = include_str!("../README.md")]

pub mod channel;
pub mod lock;
mod trigger;

pub use channel::Scheduler;
