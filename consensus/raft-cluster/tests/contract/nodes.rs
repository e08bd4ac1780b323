//! Complete nodes on their own threads, connected by an in-process network.

mod clients;
mod cluster;
mod disk;
mod events;
mod failures;
mod gate;
mod mit;
mod network;
mod recorder;
mod reentrancy;
mod requests;
mod shutdown;
mod slow;
