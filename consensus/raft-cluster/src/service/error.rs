//! Why a request failed, why a node did not start, and why it stopped.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::config::ConfigError;
use crate::disk::OpenError;
use crate::error::Contradiction;
use crate::types::Index;

/// Why a request failed.
///
/// After every error except [`Unknown`](Self::Unknown), the command has certainly not been applied
/// and never will be, so it is safe to send it again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error, BorshSerialize, BorshDeserialize)]
pub enum Error {
    #[error("no leader answered before the timeout; try again, or try another node")]
    NoLeader,
    #[error("this node is not the leader")]
    NotLeader,
    #[error("the leader has too many pending requests; try again later")]
    Overloaded,
    #[error("the request is larger than `Config::uncommitted`; split it")]
    TooLarge,
    #[error("this node has stopped; try another node")]
    Stopped,
    #[error("a member needs an ID greater than 0 and an address of the form host:port")]
    InvalidMember,
    #[error("a member with this ID has another address; choose a new ID")]
    MemberExists,
    #[error("this ID belonged to a member that was removed; choose a new ID")]
    MemberRemoved,
    #[error("the last member cannot be removed")]
    LastMember,
    #[error(
        "without this member, too few of the voters would be running; start or remove the stopped \
         ones first"
    )]
    NoMajorityLeft,
    /// The command was sent, but the request timed out or the node stopped before its outcome was
    /// known. Reads never return this.
    #[error("the command may or may not be applied; check before you send it again")]
    Unknown,
}

/// Why a node has stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    #[error("the node was shut down")]
    Shutdown,
    /// A peer has shown that this node's data folder was wiped, or is an old copy.
    #[error("{0}")]
    Refused(String),
    /// The leader lacks entries that this node knows to be committed. This node's log is unchanged.
    #[error("{Contradiction}")]
    Contradicted,
    #[error(
        "`apply` panicked on the command at index {index}: {message}; restart every node with a \
         fixed `apply`, or with {index} in `skip_commands`"
    )]
    ApplyPanicked { index: Index, message: String },
    /// The disk returned an error, or a snapshot could not be taken or restored.
    #[error("{0}")]
    Failed(String),
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("cannot listen on {address}: {error}")]
    Listen { address: SocketAddr, error: io::Error },
    #[error("cannot use {}: {error}", .folder.display())]
    Io { folder: PathBuf, error: io::Error },
    #[error("cannot open the log in {}: {error}", .folder.display())]
    Log { folder: PathBuf, error: OpenError },
    /// The options are invalid, or do not match the data folder.
    #[error("{0}")]
    Options(String),
    /// The data folder lacks votes or entries that other nodes rely on.
    #[error("{0}")]
    DataLost(String),
}
