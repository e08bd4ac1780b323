//! Tests of the Bully algorithm and of the two variants that drive it.
//!
//! The `ring` crate runs `guarantees.rs`, `model_check.rs` and `simulation.rs` too, so those files
//! refer to the crate under test as `crate::algorithm` and take their settings from this file.
//!
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the file in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use bully as algorithm;
use model_check::Bounds;

mod message_counts;
mod mistakes;
mod model_check;
mod simulation;

#[path = "."]
mod channel {
    use bully::channel as variant;
    mod guarantees;
}

#[path = "."]
mod lock {
    use bully::lock as variant;
    mod guarantees;
}

/// The README guarantees a leader within this many message delays after the last fault.
const RECOVERY_DELAYS: u32 = 22;

/// The clusters that `model_check.rs` explores exhaustively.
const MODEL_BOUNDS: [Bounds; 2] =
    [Bounds { nodes: 2, timeouts: 4, crashes: 1 }, Bounds { nodes: 3, timeouts: 4, crashes: 0 }];

/// A message that can arrive at any time and says nothing about the leader.
const UNRELATED_MESSAGE: bully::Message = bully::Message::Ok;
