//! Compiled instead of `parking_lot_core`, which would block the checker's only OS thread.

pub use std::runner::parking_lot_core::*;
