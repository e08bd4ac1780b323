use std::thread;

use countdown_latch::CountDownLatch;

use crate::let_others_block;

#[test]
fn count_down_at_zero_does_not_block() {
    let latch = CountDownLatch::new(1);
    latch.count_down();
    latch.count_down();
}

/// The waiter holds the lock that `get_count` needs to update the count.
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
