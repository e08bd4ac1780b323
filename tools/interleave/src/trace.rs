//! The steps of a failing schedule, as [`Schedule::steps`](crate::Schedule::steps) returns them.
//!
//! `builder` turns the log of a recorded run into steps, with help from `async_locks` for tokio's
//! locks. `step` defines the public types, and `text` lays them out for the terminal.

mod async_locks;
pub(crate) mod builder;
mod step;
pub(crate) mod text;

pub use crate::source::Location;
pub use step::{Event, Step, Wait};
