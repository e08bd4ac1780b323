//! Tries every order of events in a small cluster. The model is in `tools/testing/election-tests`.

use election_tests::model_check::{Bounds, check, fewer_outside_ci};

use crate::adapter::Bully;

#[test]
fn no_token_is_used_twice_in_any_order_of_events() {
    check::<Bully>(Bounds { nodes: 2, timeouts: 4, crashes: 1 });
    check::<Bully>(Bounds { nodes: 3, timeouts: fewer_outside_ci(4), crashes: 0 });
}
