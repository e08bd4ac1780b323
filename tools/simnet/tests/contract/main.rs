//! The guarantees of the simulator and of the linearizability checker.

mod chaos;
#[path = "../../examples/stale_read.rs"]
mod example;
mod faults;
mod linearizability;
mod peer;

#[test]
fn the_example_finds_a_stale_read_and_accepts_the_fixed_version() {
    example::main();
}
