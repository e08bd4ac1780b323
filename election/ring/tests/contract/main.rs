//! Tests of the ring algorithm and of the two variants that drive it.
//!
//! The ring has the same methods as Bully and must pass the same tests, so three of the files are
//! loaded from `election/bully/tests/contract`. They refer to the crate under test as
//! `crate::algorithm` and take their settings from the constants below. `guarantees.rs` is compiled
//! once per variant and imports that variant as `super::variant`.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use ring as algorithm;

use crate::model_check::Bounds;

// These tests are specific to the ring.
mod forwarding;
mod message_counts;
mod mistakes;

// These tests are shared with Bully.
#[path = "../../../bully/tests/contract/model_check.rs"]
mod model_check;
#[path = "../../../bully/tests/contract/simulation.rs"]
mod simulation;

// On an inline module, `#[path]` names the folder in which its child modules are found. Both of
// these modules therefore load Bully's `guarantees.rs`, each with its own `variant`.
#[path = "../../../bully/tests/contract"]
mod channel {
    use ring::channel as variant;
    mod guarantees;
}

#[path = "../../../bully/tests/contract"]
mod lock {
    use ring::lock as variant;
    mod guarantees;
}

/// The size of the cluster in `guarantees.rs` and `simulation.rs`.
const NODES: u32 = 5;

/// The README guarantees a leader within this many message delays for each node of the ring.
const RECOVERY_DELAYS_PER_NODE: u32 = 24;

/// How many message delays `guarantees.rs` and `simulation.rs` wait for a leader.
const RECOVERY_DELAYS: u32 = RECOVERY_DELAYS_PER_NODE * NODES;

/// The clusters that `model_check.rs` explores exhaustively.
const MODEL_BOUNDS: [Bounds; 2] =
    [Bounds { nodes: 2, timeouts: 4, crashes: 1 }, Bounds { nodes: 3, timeouts: 2, crashes: 1 }];

/// A message that says nothing about the leader, so `simulation.rs` can inject it at any time.
const UNRELATED_MESSAGE: ring::Message = ring::Message::Ack;
