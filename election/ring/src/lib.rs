#![doc = include_str!("../README.md")]

pub mod core;

// The two variants are the `bully` crate's source files. They contain no algorithm and import it
// from `super::core`, so compiling them here makes them drive the ring.
#[path = "../../bully/src/channel.rs"]
pub mod channel;
#[path = "../../bully/src/lock.rs"]
pub mod lock;

pub use self::channel::Node;
pub use self::core::{Claim, Core, Message, NodeId, Outgoing, Token};
