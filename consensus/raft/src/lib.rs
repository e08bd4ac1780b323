#![doc = include_str!("../README.md")]

pub mod channel;
pub mod error;
pub mod figure2;
#[expect(clippy::disallowed_methods, reason = "the timer thread sleeps between ticks")]
pub mod lock;

pub use channel::Node;
pub use error::ProposeError;
pub use figure2::{Entry, Message, NodeId, StateChange};
