//! Guarantees that only one variant of the hub makes.

use std::panic::{AssertUnwindSafe, catch_unwind};

use broadcast_hub::{channel, lock};
use futures_util::FutureExt;
use tokio::task::coop::unconstrained;
use tokio_test::{assert_pending, task::spawn};

#[tokio::test]
async fn every_command_waits_for_a_task_that_is_behind_in_the_channel_variant() {
    // The hub's task cannot run, because this test never yields.
    let hub = channel::Hub::new(1);
    let has_to_wait = |number| unconstrained(hub.publish(number)).now_or_never().is_none();
    assert!((0..1_000).any(has_to_wait));
    assert!(unconstrained(hub.subscribe()).now_or_never().is_none());
    assert!(unconstrained(hub.close()).now_or_never().is_none());
}

#[test]
fn a_destructor_that_panics_costs_no_wakeup_in_the_lock_variant() {
    #[derive(Clone)]
    struct Message {
        panics: bool,
    }

    impl Drop for Message {
        fn drop(&mut self) {
            assert!(!self.panics);
        }
    }

    let hub = lock::Hub::new(1);
    let _behind = hub.subscribe();
    hub.publish(Message { panics: true });
    let mut up_to_date = hub.subscribe();
    let mut waiter = spawn(up_to_date.recv());
    assert_pending!(waiter.poll().map(drop));

    catch_unwind(AssertUnwindSafe(|| hub.publish(Message { panics: false }))).unwrap_err();
    assert!(waiter.is_woken());
}
