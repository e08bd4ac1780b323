//! Tests of the default variant. The async variant is tested in `tests/database.rs`.

mod crash;
mod guarantees;
mod mistakes;
mod parallel_consumer;
