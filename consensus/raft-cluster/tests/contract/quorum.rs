//! Majorities and membership changes. The 182 test cases of etcd and `TiKV` are replayed in
//! `benches/consensus/tests/foreign_raft.rs`.

use std::collections::BTreeSet;

use proptest::prelude::*;
use raft_cluster::NodeId;
use raft_cluster::membership::{Change, ChangeError, Membership};
use raft_cluster::quorum::{Tally, committed, majority, tally};

#[test]
fn half_is_not_a_majority() {
    let needed = [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)];
    for (voters, enough) in needed {
        assert_eq!(majority(voters), enough, "{voters} voters");
    }
    let two_of_four = |id| (id <= 2).then_some(true);
    assert_eq!(tally(&(1..=4).collect(), two_of_four), Tally::Pending);
}

#[test]
fn a_joint_change_needs_both_groups() {
    let old = Membership::new([1, 2, 3]);
    let changes = [Change::Voter(4), Change::Voter(5), Change::Remove(1), Change::Remove(2)];
    let joint = old.enter_joint(&changes).unwrap();
    let only_new_voters = |id| (id >= 4).then_some(true);
    assert_eq!(joint.tally(only_new_voters), Tally::Pending);
    assert_eq!(joint.committed(|id| if id >= 3 { 9 } else { 0 }), 0, "1 and 2 lack it");
    assert_eq!(joint.committed(|id| if id >= 2 { 9 } else { 0 }), 9);
    assert_eq!(joint.leave_joint().unwrap(), Membership::new([3, 4, 5]));
}

#[test]
fn overlapping_changes_are_rejected() {
    let joint = Membership::new([1]).enter_joint(&[Change::Voter(2)]).unwrap();
    assert_eq!(joint.simple(&[Change::Voter(3)]), Err(ChangeError::Joint));
    assert_eq!(joint.enter_joint(&[]), Err(ChangeError::Joint));
    assert_eq!(Membership::new([1]).leave_joint(), Err(ChangeError::NotJoint));
}

proptest! {
    /// Two disjoint groups can never be majorities of the old and of the new membership.
    #[test]
    fn majorities_overlap_across_a_simple_change(
        voters in prop::collection::btree_set(1_u64..8, 1..6),
        id in 1_u64..8,
        yes in prop::collection::btree_set(1_u64..8, 0..8),
    ) {
        let old = Membership::new(voters.clone());
        let change = if voters.contains(&id) { Change::Remove(id) } else { Change::Voter(id) };
        if let Ok(new) = old.simple(&[change]) {
            let group = |id: NodeId| Some(yes.contains(&id));
            let others = |id: NodeId| Some(!yes.contains(&id));
            prop_assert!(!(old.tally(group) == Tally::Won && new.tally(others) == Tally::Won));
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
