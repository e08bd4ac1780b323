#![doc = include_str!("../README.md")]

mod channel;

pub use channel::{Actor, Handle, SendError, Stopped, spawn};
