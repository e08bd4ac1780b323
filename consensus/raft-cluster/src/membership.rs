//! The members of a cluster, which change one node at a time (dissertation, chapter 4).
//!
//! If two memberships differ by one voter, any majority of the first overlaps with any majority of
//! the second. So they can never elect two leaders, and a change needs only a single entry.
//!
//! The log stores each whole membership, not the change. A follower whose log is truncated is
//! therefore back at the previous membership, without having to undo anything.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::types::NodeId;

/// A group of nodes.
pub type Nodes = BTreeSet<NodeId>;

/// The voters and learners of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct Membership {
    pub voters: Nodes,
    /// Nodes that receive the log but have no vote.
    pub learners: Nodes,
}

/// Changes the role of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Change {
    /// Makes the node a voter.
    Voter(NodeId),
    /// Makes the node a learner.
    Learner(NodeId),
    /// Removes the node.
    Remove(NodeId),
}

/// Why a membership change is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    #[error("0 is not a valid node ID; IDs start at 1")]
    ZeroId,
    #[error("the change would remove the last voter")]
    NoVoter,
}

impl Membership {
    /// Returns a membership with these voters and no learners.
    pub fn new(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Self { voters: voters.into_iter().collect(), learners: Nodes::new() }
    }

    /// Returns the membership after a change.
    ///
    /// # Errors
    ///
    /// If the node's ID is 0, or no voter would be left.
    pub fn changed(&self, change: Change) -> Result<Self, ChangeError> {
        let (Change::Voter(id) | Change::Learner(id) | Change::Remove(id)) = change;
        if id == 0 {
            return Err(ChangeError::ZeroId);
        }
        let mut next = self.clone();
        next.voters.remove(&id);
        next.learners.remove(&id);
        match change {
            Change::Voter(_) => _ = next.voters.insert(id),
            Change::Learner(_) => _ = next.learners.insert(id),
            Change::Remove(_) => {}
        }
        if next.voters.is_empty() { Err(ChangeError::NoVoter) } else { Ok(next) }
    }

    /// Returns whether a node votes.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id)
    }

    /// Returns whether a node is a voter or a learner.
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Returns all voters and learners.
    pub fn nodes(&self) -> Nodes {
        &self.voters | &self.learners
    }
}
