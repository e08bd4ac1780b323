#![doc = include_str!("../README.md")]

pub mod channel;
pub mod lock;

pub use lock::RwLock;
