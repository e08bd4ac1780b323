#![doc = include_str!("../README.md")]

mod breaker;

pub use breaker::{CallError, CircuitBreaker, Policy, State};
