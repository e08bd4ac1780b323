#![doc = include_str!("../README.md")]

mod scheduler;
mod trigger;

pub use scheduler::Scheduler;
