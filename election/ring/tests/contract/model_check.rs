//! Tries every order of events in a small ring. The model is in `tools/testing/election-tests`.

use election_tests::model_check::{Bounds, check, fewer_outside_ci};

use crate::adapter::Ring;

#[test]
fn no_token_is_used_twice_in_any_order_of_events() {
    check::<Ring>(Bounds { nodes: 2, timeouts: fewer_outside_ci(4), crashes: 1 });
    check::<Ring>(Bounds { nodes: 3, timeouts: 2, crashes: 1 });
}
