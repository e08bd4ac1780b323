#![doc = include_str!("../README.md")]

#[cfg(feature = "database")]
pub mod database;
pub mod log;

pub use log::{AppendError, Event, EventLog};
