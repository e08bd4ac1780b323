//! The replicated list of members and their addresses.
//!
//! The directory says which nodes *should* be members. The leader then changes Raft's membership,
//! one step at a time, until it matches. A new leader therefore continues a half-finished change.

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};

use super::error::Error;
use crate::types::NodeId;

#[derive(Debug, Clone, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Directory {
    pub(super) members: BTreeMap<NodeId, Listing>,
    /// The IDs of former members. A node that still has an old membership could mistake a new node
    /// for the one that it knew, so they are never used again.
    pub(super) removed: BTreeSet<NodeId>,
}

#[derive(Debug, Clone, BorshSerialize, BorshDeserialize)]
pub(super) struct Listing {
    pub(super) address: String,
    /// A leaving member stays listed until Raft has removed it, because it may still have to vote.
    pub(super) is_leaving: bool,
}

#[derive(Debug, Clone, BorshSerialize, BorshDeserialize)]
pub(super) enum Edit {
    Add {
        id: NodeId,
        address: String,
    },
    Remove {
        id: NodeId,
        roll_call: RollCall,
    },
    /// Raft has removed this leaving member.
    Forget(NodeId),
    /// Changes nothing. The voters that store this entry are known to work.
    Probe,
}

/// Which voters have stored a new entry, just before a removal.
#[derive(Debug, Clone, BorshSerialize, BorshDeserialize)]
pub(super) struct RollCall {
    pub(super) present: BTreeSet<NodeId>,
    pub(super) absent: BTreeSet<NodeId>,
}

/// Returns whether the ID is not 0, and the address has the form `host:port`.
pub(super) fn is_valid_member(id: NodeId, address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    id != 0 && !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0)
}

impl Directory {
    pub(super) fn new(founders: &BTreeMap<NodeId, String>) -> Self {
        let list = |(id, address): (&NodeId, &String)| {
            (*id, Listing { address: address.clone(), is_leaving: false })
        };
        Self { members: founders.iter().map(list).collect(), removed: BTreeSet::new() }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = (NodeId, String)> {
        self.members.iter().map(|(id, listing)| (*id, listing.address.clone()))
    }

    pub(super) fn apply(&mut self, edit: Edit) -> Result<(), Error> {
        match edit {
            Edit::Add { id, address } => {
                if self.removed.contains(&id) {
                    return Err(Error::MemberRemoved);
                }
                if self.members.get(&id).is_some_and(|listing| listing.address != address) {
                    return Err(Error::MemberExists);
                }
                self.members.insert(id, Listing { address, is_leaving: false });
            }
            Edit::Remove { id, roll_call } => {
                let another_stays =
                    self.members.iter().any(|(other, listing)| *other != id && !listing.is_leaving);
                if !another_stays {
                    return Err(Error::LastMember);
                }
                if !self.keeps_majority_without(id, &roll_call) {
                    return Err(Error::NoMajorityLeft);
                }
                if let Some(listing) = self.members.get_mut(&id) {
                    listing.is_leaving = true;
                }
            }
            Edit::Forget(id) => {
                // It may have been added again in the meantime.
                if self.members.get(&id).is_some_and(|listing| listing.is_leaving) {
                    self.members.remove(&id);
                    self.removed.insert(id);
                }
            }
            Edit::Probe => {}
        }
        Ok(())
    }

    /// Returns whether most of the voters other than `id` are present.
    ///
    /// Other removals may be in progress, and may finish in any order. So this assumes the worst:
    /// that leaving voters are already gone if they are present, and still count if they are absent.
    pub(super) fn keeps_majority_without(&self, id: NodeId, roll_call: &RollCall) -> bool {
        let mut present = 0;
        let mut absent = 0;
        for (other, listing) in self.members.iter().filter(|(other, _)| **other != id) {
            if roll_call.absent.contains(other) {
                absent += 1;
            } else if roll_call.present.contains(other) && !listing.is_leaving {
                present += 1;
            }
        }
        present > absent
    }
}
