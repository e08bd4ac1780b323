//! Majorities and membership changes.

use std::collections::BTreeSet;

use proptest::prelude::*;
use raft_cluster::NodeId;
use raft_cluster::membership::{Change, Membership};
use raft_cluster::quorum::{committed, is_majority, majority};

#[test]
fn half_is_not_a_majority() {
    let needed = [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)];
    for (voters, enough) in needed {
        assert_eq!(majority(voters), enough, "{voters} voters");
    }
    assert!(!is_majority(&(1..=4).collect(), |id| id <= 2));
}

proptest! {
    /// Two disjoint groups can never be majorities of the old and of the new membership.
    #[test]
    fn majorities_overlap_across_a_change(
        voters in prop::collection::btree_set(1_u64..8, 1..6),
        id in 1_u64..8,
        yes in prop::collection::btree_set(1_u64..8, 0..8),
    ) {
        let old = Membership::new(voters.clone());
        let change = if voters.contains(&id) { Change::Remove(id) } else { Change::Voter(id) };
        if let Ok(new) = old.changed(change) {
            let group = |id: NodeId| yes.contains(&id);
            let others = |id: NodeId| !yes.contains(&id);
            prop_assert!(!(is_majority(&old.voters, group) && is_majority(&new.voters, others)));
        }
    }

    /// Compares it with a direct implementation of the definition.
    #[test]
    fn the_commit_index_is_the_highest_that_a_majority_has_stored(
        stored in prop::collection::btree_map(1_u64..30, 0_u64..50, 1..12),
    ) {
        let voters: BTreeSet<_> = stored.keys().copied().collect();
        let has_majority = |index: &u64| {
            stored.values().filter(|last| *last >= index).count() >= majority(voters.len())
        };
        let expected = (0..50).filter(has_majority).max().unwrap();
        prop_assert_eq!(committed(&voters, |id| stored[&id]), expected);
    }
}
