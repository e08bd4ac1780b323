#![doc = include_str!("../README.md")]

pub mod channel;
pub mod core;
pub mod lock;

pub use self::channel::Node;
pub use self::core::{Claim, Core, Message, NodeId, Outgoing, Token};
