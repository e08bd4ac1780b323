//! Bugs in `countdown_latch`, whose `count_down` only sends a message into a bounded channel.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;

use countdown_latch::CountDownLatch;

use crate::let_others_block;

/// The channel is full after the first call and is not being read, so the second call blocks
/// forever.
#[test]
fn count_down_at_zero_does_not_block() {
    let latch = CountDownLatch::new(1);
    latch.count_down();
    latch.count_down();
}

/// `get_count` applies pending messages only if it can lock the channel's receiver. A waiting
/// thread holds that lock, so the count can be stale.
#[test]
fn get_count_is_current_while_a_thread_waits() {
    let latch = CountDownLatch::new(1);

    thread::scope(|scope| {
        scope.spawn(|| latch.r#await());
        let_others_block();
        latch.count_down();
        assert_eq!(latch.get_count(), 0);
    });
}
