#![doc = include_str!("../README.md")]

mod chaos;
mod clock;
pub mod diagram;
mod disk;
pub mod linearizability;
mod network;
mod process;
mod rng;
pub mod search;
mod seeds;
mod shrink;
mod world;

pub use chaos::{Chaos, Fault};
pub use network::Link;
pub use process::{Input, NodeId, Outbox, Process};
pub use rng::Rng;
pub use seeds::{FAULTS, SEED, SEEDS, seeds};
pub use shrink::shrink;
pub use world::{Counts, World};
