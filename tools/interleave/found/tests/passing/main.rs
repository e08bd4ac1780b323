//! Tests of crates that the cookbook recommends, for which `cargo interleave test` found no failing
//! schedule.

mod arc_swap;
mod crossbeam_utils;
mod crossfire;
mod dashmap;
mod failsafe;
mod futures_concurrency;
mod governor;
mod moka;
mod parking_lot;
mod recloser;
mod rtrb;
mod tokio_util;
mod tower;
