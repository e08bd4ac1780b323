//! The crate's source files, compiled again on top of a simulated disk.
//!
//! They reach the file system only through `super::disk`, which here is the `disk.rs` in this
//! folder. The `contract` and `schedules` tests both include this module.

#![allow(dead_code, unreachable_pub, reason = "these items are public or used in the real crate")]

pub(crate) mod disk;
#[path = "../../src/error.rs"]
pub(crate) mod error;
#[path = "../../src/format.rs"]
pub(crate) mod format;
#[path = "../../src/options.rs"]
mod options;
#[path = "../../src/recover.rs"]
mod recover;
#[path = "../../src/wal.rs"]
pub(crate) mod wal;
#[path = "../../src/writer.rs"]
mod writer;
