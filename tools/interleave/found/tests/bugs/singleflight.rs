//! Bugs in singleflight, which lets concurrent calls for one key share a single result.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::panic::{self, AssertUnwindSafe};
use std::thread;

use singleflight::Group;

use crate::let_others_block;

/// The entry of a call that panicked stays in the map, so the next call waits for it forever.
#[test]
fn a_key_is_usable_after_a_panic() {
    let group = Group::new();
    let failing_call = AssertUnwindSafe(|| group.work("key", || panic!("the call failed")));
    assert!(panic::catch_unwind(failing_call).is_err());

    let result = group.work("key", || 1);

    assert_eq!(result, 1);
}

/// The second caller arrives while the first is working, but blocks on the map's lock instead of
/// waiting for the result. The entry may be gone by then, so it does the work again.
#[test]
fn a_concurrent_call_shares_the_result() {
    let group = Group::new();

    thread::scope(|scope| {
        group.work("key", || {
            scope.spawn(|| {
                let result = group.work("key", || "second");
                assert_eq!(result, "first");
            });
            let_others_block();
            "first"
        });
    });
}
