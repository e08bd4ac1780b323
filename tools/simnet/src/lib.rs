#![doc = include_str!("../README.md")]

mod chaos;
mod clock;
mod disk;
pub mod linearizability;
mod network;
mod process;
mod rng;
mod seeds;
mod world;

pub use chaos::{Chaos, Fault};
pub use network::Link;
pub use process::{Input, NodeId, Outbox, Process};
pub use rng::Rng;
pub use seeds::{SEED, SEEDS, seeds};
pub use world::{Counts, World};
