#![doc = include_str!("../README.md")]

pub mod lock;
mod protocol;
#[expect(clippy::disallowed_methods, reason = "heartbeats are sent on a timer")]
pub mod server;

pub use lock::Client;
pub use protocol::{CallError, Closed};
pub use server::serve;
