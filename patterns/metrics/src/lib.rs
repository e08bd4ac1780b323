#![doc = include_str!("../README.md")]

pub mod fast;
pub mod lock;
mod series;

pub use lock::{Counter, Gauge, Histogram, Metrics};
pub use series::SECONDS;
