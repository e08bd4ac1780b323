//! Runs the recipe's schedule tests on the reader's file, with the checker's threads and locks.

extern crate interleave as crossbeam_channel;
extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate self as oneshot;

use interleave::{RecvError, Sender};
use oneshot_model::{Receiver, channel};

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/worker-pool/tests/schedules/guarantees.rs"]
mod guarantees;
#[path = "../../../patterns/worker-pool/tests/schedules/oneshot_model.rs"]
mod oneshot_model;
