#![doc = include_str!("../README.md")]

mod cpu_pool;

pub use cpu_pool::{CpuPool, Limits};
