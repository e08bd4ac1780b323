#![doc = include_str!("../README.md")]

mod deadline;

pub use deadline::{Deadline, Exceeded, InvalidHeader};
