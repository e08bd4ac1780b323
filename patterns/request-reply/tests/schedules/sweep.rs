//! Tests that the channel variant removes cancelled calls from its map of pending calls.
//!
//! The map is private, so the test lives here, where `main.rs` compiles the variant's source file
//! as `super::variant`. Its channels are the model checker's and only work inside `holds`. No
//! preemptions are needed, because there is only one thread.

use interleave::holds;
use tokio::sync::oneshot;

use super::variant::PendingCalls;

#[test]
fn cancelled_calls_do_not_accumulate_and_waiting_calls_are_kept() {
    holds(0, || {
        let mut pending = PendingCalls::default();
        let (sender, _waiting) = oneshot::channel();
        let waiting_id = pending.insert(sender);

        for _ in 0..100 {
            // Dropping the receiver is what cancelling a call does.
            let (sender, cancelled) = oneshot::channel();
            pending.insert(sender);
            drop(cancelled);
        }

        // Only the waiting call and the most recently cancelled one are left.
        assert_eq!(pending.senders.len(), 2);
        assert!(pending.senders.contains_key(&waiting_id));
    });
}
