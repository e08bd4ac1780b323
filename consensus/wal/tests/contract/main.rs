//! What the log promises: on real files, when its process is killed, and on a disk in memory that loses what
//! was not safe.

mod crashes;
mod files;
mod killed;
#[path = "../memory/mod.rs"]
mod memory;
mod mistakes;
