//! The members of a cluster, which change one voter at a time or by joint consensus (section 6;
//! dissertation, chapter 4).
//!
//! The log stores each whole membership, not the change. A follower whose log is truncated is
//! therefore back at the previous membership, without having to undo anything.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::quorum::{self, Tally};
use crate::types::{Index, NodeId};

/// A group of nodes.
pub type Nodes = BTreeSet<NodeId>;

/// The voters and learners of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct Membership {
    pub voters: Nodes,
    /// Nodes that receive the log but have no vote.
    pub learners: Nodes,
    /// During a joint change, the previous voters. A decision then needs a majority of both groups.
    pub outgoing: Nodes,
    /// Outgoing voters that become learners when the joint change ends.
    pub staged: Nodes,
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
    #[error("a joint change is in progress; wait until it has finished")]
    Joint,
    #[error("no joint change is in progress; there is nothing to leave")]
    NotJoint,
    #[error("the change would remove the last voter")]
    NoVoter,
    #[error("there are no voters yet; add the first one with a simple change")]
    NoVoterYet,
    #[error("more than one voter would change; make it a joint change")]
    TooMany,
}

impl Membership {
    /// Returns a membership with these voters and no learners.
    pub fn new(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Self { voters: voters.into_iter().collect(), ..Self::default() }
    }

    /// Changes at most one voter, and any number of learners.
    ///
    /// # Errors
    ///
    /// If a joint change is in progress, more than one voter would change, or no voter would be
    /// left.
    pub fn simple(&self, changes: &[Change]) -> Result<Self, ChangeError> {
        if self.is_joint() {
            return Err(ChangeError::Joint);
        }
        let next = self.clone().changed(changes)?;
        if self.voters.symmetric_difference(&next.voters).count() > 1 {
            return Err(ChangeError::TooMany);
        }
        Ok(next)
    }

    /// Begins a joint change of any number of voters.
    ///
    /// # Errors
    ///
    /// If one is already in progress, or there is no voter before or after the change.
    pub fn enter_joint(&self, changes: &[Change]) -> Result<Self, ChangeError> {
        if self.is_joint() {
            return Err(ChangeError::Joint);
        }
        if self.voters.is_empty() {
            return Err(ChangeError::NoVoterYet);
        }
        Self { outgoing: self.voters.clone(), ..self.clone() }.changed(changes)
    }

    /// Ends a joint change. The new voters then decide alone, and the staged nodes become learners.
    ///
    /// # Errors
    ///
    /// If no joint change is in progress.
    pub fn leave_joint(&self) -> Result<Self, ChangeError> {
        if !self.is_joint() {
            return Err(ChangeError::NotJoint);
        }
        let learners = &self.learners | &self.staged;
        Ok(Self { learners, ..Self::new(self.voters.iter().copied()) })
    }

    /// Applies the changes, and fails if no voter is left. Changes to node 0 are ignored, because
    /// that is not a valid ID.
    fn changed(mut self, changes: &[Change]) -> Result<Self, ChangeError> {
        for change in changes {
            let (Change::Voter(id) | Change::Learner(id) | Change::Remove(id)) = *change;
            if id == 0 {
                continue;
            }
            for group in [&mut self.voters, &mut self.learners, &mut self.staged] {
                group.remove(&id);
            }
            match change {
                Change::Voter(_) => _ = self.voters.insert(id),
                // A node is never a voter and a learner at the same time.
                Change::Learner(_) if self.outgoing.contains(&id) => _ = self.staged.insert(id),
                Change::Learner(_) => _ = self.learners.insert(id),
                Change::Remove(_) => {}
            }
        }
        if self.voters.is_empty() { Err(ChangeError::NoVoter) } else { Ok(self) }
    }

    /// Returns whether a joint change is in progress.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns whether a node votes, in the old group or the new one.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Returns whether a node is a voter or a learner.
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Returns all voters and learners.
    pub fn nodes(&self) -> Nodes {
        &(&self.voters | &self.outgoing) | &self.learners
    }

    /// Counts votes. During a joint change, both groups must agree.
    pub fn tally(&self, vote: impl Fn(NodeId) -> Option<bool>) -> Tally {
        quorum::tally(&self.voters, &vote).and(quorum::tally(&self.outgoing, &vote))
    }

    /// Returns the highest index that a quorum has stored, given each node's last stored index.
    pub fn committed(&self, last_stored: impl Fn(NodeId) -> Index) -> Index {
        quorum::committed(&self.voters, &last_stored)
            .min(quorum::committed(&self.outgoing, &last_stored))
    }
}
