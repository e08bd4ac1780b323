//! The only place that counts majorities.

use std::collections::BTreeSet;

use crate::types::{Index, NodeId};

/// The largest group for which [`committed`] does not allocate.
const MAX_VOTERS_ON_STACK: usize = 8;

/// Returns the smallest group size at which any two groups overlap. Half is not enough, because
/// four voters could then elect two leaders.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The result of counting votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tally {
    /// A majority said yes.
    Won,
    /// A majority can no longer say yes.
    Lost,
    /// The result is still open.
    Pending,
}

impl Tally {
    /// Combines the results of two groups that must both agree (joint consensus, section 6).
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Won, Self::Won) => Self::Won,
            (Self::Lost, _) | (_, Self::Lost) => Self::Lost,
            _ => Self::Pending,
        }
    }
}

/// Counts votes, where `None` means that a node has not voted. An empty group agrees to everything,
/// so combining it with another group changes nothing.
pub fn tally(voters: &BTreeSet<NodeId>, vote: impl Fn(NodeId) -> Option<bool>) -> Tally {
    let mut yes = 0;
    let mut no = 0;
    for voter in voters {
        match vote(*voter) {
            Some(true) => yes += 1,
            Some(false) => no += 1,
            None => {}
        }
    }
    let needed = majority(voters.len());
    if voters.is_empty() || yes >= needed {
        Tally::Won
    } else if voters.len() - no < needed {
        Tally::Lost
    } else {
        Tally::Pending
    }
}

/// Returns the highest index that a majority has stored, given each voter's last stored index. An
/// empty group has stored everything.
pub fn committed(voters: &BTreeSet<NodeId>, last_stored: impl Fn(NodeId) -> Index) -> Index {
    // A leader calls this for every reply, so small clusters avoid an allocation.
    let mut on_stack = [0; MAX_VOTERS_ON_STACK];
    let mut on_heap = Vec::new();
    let indexes = if let Some(indexes) = on_stack.get_mut(..voters.len()) {
        indexes
    } else {
        on_heap.resize(voters.len(), 0);
        &mut on_heap[..]
    };
    for (index, voter) in indexes.iter_mut().zip(voters) {
        *index = last_stored(*voter);
    }
    indexes.sort_unstable_by(|one, other| other.cmp(one));
    // In descending order, the last node of the majority has the lowest index in it.
    indexes.get(majority(voters.len()) - 1).copied().unwrap_or(Index::MAX)
}
