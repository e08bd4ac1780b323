//! The fast tests: the rules of Raft, driven step by step, and the storage on real files.

mod cluster;
mod config;
mod log;
mod machine;
mod paper;
mod quorum;
mod regressions;
mod slow_links;
mod storage;
mod test_node;
