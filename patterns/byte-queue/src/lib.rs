#![doc = include_str!("../README.md")]

pub mod lock;

pub use lock::{Disconnected, Grant, Reader, Writer, byte_queue};
