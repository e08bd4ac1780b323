//! Runs the actor under every schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, tasks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as std;
extern crate self as tokio;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use interleave::{block_on, holds};
// This crate serves as `tokio`, so that `mpsc.rs` can replace one of its modules.
use shuttle_tokio::{runtime, select, spawn, task};

#[path = "."]
mod sync {
    pub mod mpsc;
    pub use shuttle_tokio::sync::{Mutex, oneshot};
}

#[path = "."]
mod channel {
    mod guarantees;
    #[path = "../../src/channel.rs"]
    pub mod variant;

    fn spawn<A: variant::Actor>(actor: A) -> (variant::Handle<A>, tokio::task::JoinHandle<A>) {
        variant::spawn(actor, 1)
    }
}

#[path = "."]
mod lock {
    mod guarantees;
    #[path = "../../src/lock.rs"]
    pub mod variant;

    use variant::spawn;
}

/// The actor stops during a call, which must return `Ok` exactly if its message was handled.
///
/// The checker treats a panic in a task as a failure, so this test aborts the task instead. Either
/// one drops the mailbox.
#[test]
fn a_call_that_races_with_the_end_of_the_actor_returns_in_the_channel_variant() {
    struct Flag {
        was_handled: Arc<AtomicBool>,
    }

    impl channel::variant::Actor for Flag {
        type Message = ();
        type Reply = ();

        async fn handle(&mut self, (): ()) {
            self.was_handled.store(true, SeqCst);
        }
    }

    let schedules = holds(2, || {
        let was_handled = Arc::new(AtomicBool::new(false));
        let actor = Flag { was_handled: Arc::clone(&was_handled) };
        let (flag, task) = channel::variant::spawn(actor, 1);
        let aborter = std::thread::spawn(move || task.abort());

        let reply = block_on(flag.call(()));
        assert_eq!(reply.is_ok(), was_handled.load(SeqCst));
        aborter.join().unwrap();
    });
    assert!(schedules > 50);
}
