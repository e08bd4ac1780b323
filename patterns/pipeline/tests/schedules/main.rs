//! Runs the pipeline under every thread schedule with a small number of preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! The same tests run against `stage` and `scoped_stage` of every variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as crossbeam_channel;
extern crate interleave as parking_lot;
extern crate interleave as std;

#[path = "."]
mod channel {
    use unscoped::stage;
    mod guarantees;
    mod programs;
    #[path = "../contract/unscoped.rs"]
    mod unscoped;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    use unscoped::stage;
    mod guarantees;
    mod programs;
    #[path = "../contract/unscoped.rs"]
    mod unscoped;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}

#[path = "."]
mod scoped_channel {
    use super::channel::variant::{self, scoped_stage as stage};
    mod guarantees;
    mod programs;
}

#[path = "."]
mod scoped_lock {
    use super::lock::variant::{self, scoped_stage as stage};
    mod guarantees;
    mod programs;
}

#[path = "mistakes.rs"]
mod wrong_on_purpose;

/// A result's destructor waits until the input is dropped, for which the worker needs the lock.
#[test]
fn a_slow_destructor_does_not_hold_up_the_workers_in_the_lock_variant() {
    use interleave::{Receiver, bounded};
    use lock::variant::{Limits, stage};

    struct WaitsForInput(Receiver<()>);

    impl Drop for WaitsForInput {
        fn drop(&mut self) {
            let _ = self.0.recv();
        }
    }

    interleave::holds(0, || {
        let (held, closed) = bounded(1);
        let input = std::iter::repeat_with(move || {
            let _ = &held; // This moves the sender into the closure.
            Ok::<_, ()>(WaitsForInput(closed.clone()))
        });
        let results = stage(input, Limits { workers: 1, capacity: 1 }, Ok);
        interleave::until_others_wait();
        drop(results);
    });
}
