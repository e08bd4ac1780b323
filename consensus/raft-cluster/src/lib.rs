#![doc = include_str!("../README.md")]

pub mod config;
pub mod disk;
mod error;
mod identity;
pub mod log;
pub mod membership;
pub mod message;
mod net;
pub mod node;
pub mod quorum;
pub mod rules;
pub mod service;
mod snapshot;
mod stored;
mod traits;
mod types;

pub use config::{Config, ConfigError};
pub use error::Error;
pub use log::{Entry, Payload};
pub use membership::{Change, Membership};
pub use message::{Reply, Request};
pub use node::{Node, Pending, Status};
pub use rules::RoleName;
pub use snapshot::{Piece, Snapshot};
pub use stored::{Save, Stored, Tail};
pub use traits::{Answerer, Disk, Frozen, Machine, Network};
pub use types::{HardState, Index, NodeId, Position, Term};
