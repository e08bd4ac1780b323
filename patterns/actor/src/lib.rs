#![doc = include_str!("../README.md")]

pub mod channel;
pub mod lock;

pub use channel::{Actor, Handle, Stopped, spawn};
