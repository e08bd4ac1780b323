//! The rules of Raft without threads, clock, disk or network, and the folder that keeps what they say.

mod cancellation;
mod cluster;
mod log;
mod machine;
mod paper;
mod quorum;
mod regressions;
mod sessions;
mod slow_lines;
mod solo;
mod starts;
mod storage;
