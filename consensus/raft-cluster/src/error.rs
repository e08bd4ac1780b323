//! The errors of a [`Node`](crate::Node).

use crate::membership::ChangeError;
use crate::types::NodeId;

/// Why a request to a [`Node`](crate::Node) failed. After every error except
/// [`Unknown`](Self::Unknown), the request has had no effect and never will.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("this node is not the leader{}", .leader.map_or(String::new(), |id| format!("; try node {id}")))]
    NotLeader { leader: Option<NodeId> },
    #[error("leadership is being transferred; try again in a moment")]
    HandingOver,
    /// The limit on uncommitted entries has been reached.
    #[error("too many entries are uncommitted; try again later")]
    Full,
    #[error("a command of {0} bytes exceeds the `uncommitted` limit; split it")]
    TooLong(usize),
    #[error("another entry was committed in its place; propose it again")]
    Superseded,
    #[error("another membership change is in progress; try again when it is committed")]
    Busy,
    /// Otherwise the majorities of two successive leaders might not overlap. This is the 2015
    /// correction to the dissertation.
    #[error("this leader has committed nothing yet; try again in a moment")]
    TooSoon,
    #[error(transparent)]
    Members(#[from] ChangeError),
    #[error("node {0} is not a voter, or is already the leader")]
    NoVoter(NodeId),
    #[error("this node has stopped; try another node")]
    Stopped,
    #[error("the request may or may not take effect; check before you retry it")]
    Unknown,
}

/// Why a node stops when the leader's history differs from what it knows to be committed.
#[derive(Debug, thiserror::Error)]
#[error(
    "the committed log of this node contradicts the leader's, so acknowledged writes have been \
     lost, probably because a node ran on an old copy of its folder; keep this node's folder, \
     which may have the only copy of those writes"
)]
pub(crate) struct Contradiction;
