#![doc = include_str!("../README.md")]

pub mod node;

pub use node::{Entry, Epoch, Message, NoPrimary, Node, NodeId, NotPrimary, Progress, StaleEpoch};
