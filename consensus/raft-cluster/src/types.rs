//! The basic types: node IDs, terms, and positions in the log.

use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};

/// Identifies a node. It is never 0.
pub type NodeId = u64;

/// Counts elections. At most one node leads in each term.
pub type Term = u64;

/// Numbers the entries of the log, starting at 1.
pub type Index = u64;

/// The index of an entry and the term of the leader that created it. Two logs that contain the same
/// position are identical up to that entry (section 5.3 of the paper).
///
/// Positions are ordered as section 5.4.1 requires: by term first, and then by index.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
)]
pub struct Position {
    pub term: Term,
    pub index: Index,
}

/// What a node must store in addition to its log. A node that forgets it may vote twice in a term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct HardState {
    /// The latest term that it has seen.
    pub term: Term,
    /// The candidate that it voted for in that term.
    pub vote: Option<NodeId>,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({}, {})", self.term, self.index)
    }
}
