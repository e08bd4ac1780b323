//! What the examples of Raft, Bully, Ring and two-phase commit need to run between processes.
//!
//! [`tcp`] carries their messages, and [`process`] starts and kills their nodes. Both use only
//! threads and blocking sockets, and each can be copied alone.

pub mod process;
pub mod tcp;
