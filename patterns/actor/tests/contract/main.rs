//! Tests of the actor's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

#[path = "."]
mod channel {
    use actor::channel as variant;
    use tokio::task::JoinHandle;

    const CAPACITY: usize = 2;

    fn spawn<A: variant::Actor>(actor: A) -> (variant::Handle<A>, JoinHandle<A>) {
        variant::spawn(actor, CAPACITY)
    }

    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use actor::lock::{self as variant, spawn};

    /// This variant has no mailbox.
    const CAPACITY: usize = 0;

    mod cancellation;
    mod guarantees;
    mod stress;
}

mod mistakes;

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
