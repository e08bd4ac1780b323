//! Tests a distributed protocol on a simulated network, where the same seed gives the same run.
//!
//! Each node is a [`Process`], which never blocks or reads a clock. A [`World`] plays the part of
//! the network, the clocks and the disks. [`Chaos`] loses, delays and duplicates its messages,
//! partitions the nodes and crashes them. [`seeds()`] repeats a test with many seeds, and shrinks a
//! failing run to the faults that matter.
//!
//! The crate's page, `tools/simnet/README.md`, has a complete example.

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

/// Runs the code on the crate's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
