//! The replicated list of members and their addresses.
//!
//! The directory says which nodes *should* be members. The leader then changes Raft's membership,
//! one step at a time, until it matches. A new leader therefore continues a half-finished change.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};

use super::error::Error;
use crate::types::NodeId;

#[derive(Debug, Clone, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Directory {
    pub(super) members: BTreeMap<NodeId, Listing>,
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
    Remove(NodeId),
    /// Raft has removed this leaving member.
    Forget(NodeId),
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
        Self { members: founders.iter().map(list).collect() }
    }

    pub(super) fn apply(&mut self, edit: Edit) -> Result<(), Error> {
        match edit {
            Edit::Add { id, address } => {
                if self.members.get(&id).is_some_and(|listing| listing.address != address) {
                    return Err(Error::MemberExists);
                }
                self.members.insert(id, Listing { address, is_leaving: false });
            }
            Edit::Remove(id) => {
                let another_stays =
                    self.members.iter().any(|(other, listing)| *other != id && !listing.is_leaving);
                if !another_stays {
                    return Err(Error::LastMember);
                }
                if let Some(listing) = self.members.get_mut(&id) {
                    listing.is_leaving = true;
                }
            }
            Edit::Forget(id) => {
                // It may have been added again in the meantime.
                if self.members.get(&id).is_some_and(|listing| listing.is_leaving) {
                    self.members.remove(&id);
                }
            }
        }
        Ok(())
    }
}
