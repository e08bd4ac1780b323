//! The guarantees of the simulator and of the linearizability checker.

mod chaos;
mod faults;
mod linearizability;
mod peer;
