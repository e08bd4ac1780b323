//! Tests of every layer: the rules of Raft, step by step and in a simulation, the storage on real
//! files, nodes on their own threads, and whole services over TCP.

mod cluster;
mod config;
mod log;
mod machine;
#[cfg(feature = "tls")]
mod net;
mod nodes;
mod paper;
mod quorum;
mod regressions;
mod service;
mod simulated;
mod slow_links;
mod storage;
mod test_node;
