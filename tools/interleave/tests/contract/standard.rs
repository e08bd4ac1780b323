//! Compares the checker's models of channels, `Once`, `Barrier` and scoped threads with `std`.
//!
//! The scenarios in `standard/scenarios.rs` are included twice: `real` runs them on real threads,
//! and `modelled` runs them under the checker.

use interleave::{fails, holds, threads_may_panic};

mod real {
    use std::{sync, thread};

    include!("standard/scenarios.rs");
}

mod modelled {
    use interleave::{sync, thread};

    include!("standard/scenarios.rs");
}

/// Defines a test for each scenario, which runs it once with `std`, and then under every schedule
/// with up to two preemptions.
macro_rules! with_both {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            real::$name();
            holds(2, || {
                threads_may_panic();
                modelled::$name();
            });
        }
    )*};
}

with_both! {
    messages_arrive_in_order_at_any_capacity
    a_channel_without_capacity_needs_a_receiver
    try_recv_takes_the_message_of_a_blocked_sender
    dropping_the_receiver_drops_its_messages_and_wakes_senders
    one_thread_initializes_and_the_other_waits
    a_panic_poisons_once_but_not_once_lock
    a_barrier_has_one_leader_per_round
    a_scope_reports_only_panics_that_were_not_joined
}

/// The scenario wrongly assumes that the channel is disconnected as soon as the last message has
/// arrived. The checker must find the schedule in which it is not.
#[test]
fn a_thread_can_be_preempted_before_it_drops_its_sender() {
    let schedule = fails(|| {
        let (sender, receiver) = interleave::sync::mpsc::channel();
        interleave::thread::spawn(move || sender.send(1));
        receiver.recv().unwrap();

        let is_empty = receiver.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty);
        assert!(!is_empty, "it is still connected");
    });

    assert_eq!(schedule.message(), "it is still connected");
}
