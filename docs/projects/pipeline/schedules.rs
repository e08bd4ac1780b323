//! Runs the recipe's schedule tests on the reader's file, with the checker's threads and locks.

extern crate interleave as crossbeam_channel;
extern crate interleave as flume;
extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate self as oneshot;

use interleave::{Receiver, Sender};

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/pipeline/tests/schedules/guarantees.rs"]
mod guarantees;

/// The checker has no one-shot channel.
fn channel<T>() -> (Sender<T>, Receiver<T>) {
    interleave::bounded(1)
}
