#![doc = include_str!("../README.md")]

pub mod lock;

pub use lock::Pool;
