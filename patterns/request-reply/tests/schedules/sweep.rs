//! The channel variant's map belongs to its task, so only a test that is compiled together with the
//! source file can see it.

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
            let (sender, cancelled) = oneshot::channel();
            pending.insert(sender);
            drop(cancelled);
        }
        assert_eq!(pending.senders.len(), 2);
        assert!(pending.senders.contains_key(&waiting_id));
    });
}
