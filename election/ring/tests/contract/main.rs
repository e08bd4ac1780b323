//! Tests of the ring algorithm and of the two variants that drive it.
//!
//! The ring has the same methods as Bully and must pass the same tests, so three of the files are
//! loaded from `election/bully/tests/contract`. They refer to the crate under test as
//! `crate::algorithm` and take their settings from the constants below. `guarantees.rs` is compiled
//! once per variant and imports that variant as `super::variant`.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use model_check::Bounds;
use ring as algorithm;

// These tests are specific to the ring.
mod forwarding;
mod message_counts;
mod mistakes;

// These tests are shared with Bully.
#[path = "../../../bully/tests/contract/model_check.rs"]
mod model_check;
#[path = "../../../bully/tests/contract/simulation.rs"]
mod simulation;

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

/// The page guarantees a leader within 24 message delays per node, and the tests use five nodes.
const RECOVERY_DELAYS: u32 = 24 * 5;

const MODEL_BOUNDS: [Bounds; 2] =
    [Bounds { nodes: 2, timeouts: 4, crashes: 1 }, Bounds { nodes: 3, timeouts: 2, crashes: 1 }];

/// A message that can arrive at any time and says nothing about the leader.
const UNRELATED_MESSAGE: ring::Message = ring::Message::Ack;
