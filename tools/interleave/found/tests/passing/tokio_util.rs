//! Cancelling a `CancellationToken` of tokio-util while its children are created or dropped. A
//! child that missed the cancellation would show as a deadlock.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::thread;

use futures_executor::block_on;
use tokio_util::sync::CancellationToken;

#[test]
fn a_grandchild_is_cancelled_while_its_parent_is_dropped() {
    let token = CancellationToken::new();
    let child = token.child_token();
    let grandchild = child.child_token();

    thread::scope(|scope| {
        scope.spawn(|| block_on(grandchild.cancelled()));
        scope.spawn(move || drop(child));
        token.cancel();
    });
}

#[test]
fn a_child_created_during_cancel_is_cancelled() {
    let token = CancellationToken::new();

    thread::scope(|scope| {
        scope.spawn(|| block_on(token.child_token().cancelled()));
        token.cancel();
    });
}
