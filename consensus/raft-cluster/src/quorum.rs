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

/// Returns whether a majority of the voters agrees.
pub fn is_majority(voters: &BTreeSet<NodeId>, agrees: impl Fn(NodeId) -> bool) -> bool {
    voters.iter().filter(|voter| agrees(**voter)).count() >= majority(voters.len())
}

/// Returns the highest index that a majority has stored, given each voter's last stored index.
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
    indexes.get(majority(voters.len()) - 1).copied().unwrap_or(0)
}
