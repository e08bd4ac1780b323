//! Tests of the guarantees of replication, and of well-known wrong versions.

mod guarantees;
mod mistakes;
mod stress;
