//! Damages real files and simulates power losses, for the tests of crates that store data.
//!
//! [`check_every_damage`] opens many damaged copies of a directory. On Linux, `Recorder` follows the
//! program's real `fsync` calls, and so knows what a power loss would leave of a directory.

mod damage;
mod files;
#[cfg(target_os = "linux")]
mod recorder;
mod warnings;

pub use damage::{Expected, Opened, check_every_damage};
pub use files::Files;
#[cfg(target_os = "linux")]
pub use recorder::Recorder;
pub use warnings::watch_warnings;
