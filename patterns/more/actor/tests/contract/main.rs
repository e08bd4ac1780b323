//! Tests of the actor's guarantees, of well-known mistakes, and of how it differs from a mutex.

#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

mod cancellation;
mod guarantees;
mod shared_state;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;

#[test]
#[should_panic(expected = "at least one message")]
fn a_mailbox_without_capacity_is_rejected() {
    struct Idle;

    impl actor::Actor for Idle {
        type Message = ();
        type Reply = ();

        async fn handle(&mut self, (): ()) {}
    }

    let _actor = actor::spawn(Idle, 0);
}
