//! Calls of published crates in which cancel-anywhere finds no bug.

mod caches;
mod channels;
mod databases;
mod locks;
mod network;
mod pools;
mod streams;
