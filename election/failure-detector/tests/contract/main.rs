//! Tests of the detector's guarantees, and of well-known mistakes.

mod guarantees;
mod mistakes;
