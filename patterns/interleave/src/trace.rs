//! The steps of a failing schedule, as [`Schedule::steps`](crate::Schedule::steps) returns them.

mod async_locks;
pub(crate) mod builder;
mod step;
pub(crate) mod text;

pub use crate::source::Location;
pub use step::{Event, Step, Wait};
