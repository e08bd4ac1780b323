use std::panic::{self, AssertUnwindSafe};
use std::thread;

use singleflight::Group;

use crate::let_others_block;

/// The entry of the call that panicked stays in the map.
#[test]
fn a_key_is_usable_after_a_panic() {
    let group = Group::new();
    let failing_call = AssertUnwindSafe(|| group.work("key", || panic!("the call failed")));
    assert!(panic::catch_unwind(failing_call).is_err());
    assert_eq!(group.work("key", || 1), 1);
}

/// The second caller waits for the map's lock instead of the result, which may be gone by then.
#[test]
fn a_concurrent_call_shares_the_result() {
    let group = Group::new();
    thread::scope(|scope| {
        group.work("key", || {
            scope.spawn(|| assert_eq!(group.work("key", || "second"), "first"));
            let_others_block();
            "first"
        });
    });
}
