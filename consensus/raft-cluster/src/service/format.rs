//! What a service adds to the commands and snapshots of the user's state machine.
//!
//! The version in the identity file covers these formats on disk, and the greeting's version
//! covers them on the network.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize, from_slice, to_vec};

use super::directory::{Directory, Edit};
use crate::types::{Index, Position, Term};

/// Why deserializing cannot fail.
const OWN_DATA: &str = "it was written by this module, and is covered by a checksum";

/// Identifies one attempt to propose a command.
#[derive(Debug, Clone, Copy, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct RequestId {
    /// A random number that identifies the process in which the caller waits. 0 means none.
    pub(super) process: u64,
    pub(super) number: u64,
}

/// The payload of a log entry.
#[derive(Debug, Clone)]
pub(super) enum Command<'a> {
    User(&'a [u8]),
    Directory(Edit),
}

impl<'a> Command<'a> {
    /// Serializes the command as the ID, an optional edit, and then the user's bytes if there is no
    /// edit.
    pub(super) fn encode(&self, id: RequestId) -> Vec<u8> {
        let (edit, body) = match self {
            Self::User(body) => (None, *body),
            Self::Directory(edit) => (Some(edit), &[][..]),
        };
        let mut bytes = serialize(&(id, edit));
        bytes.extend_from_slice(body);
        bytes
    }

    pub(super) fn decode(mut bytes: &'a [u8]) -> (RequestId, Self) {
        let (id, edit): (_, Option<Edit>) =
            BorshDeserialize::deserialize(&mut bytes).expect(OWN_DATA);
        (id, edit.map_or(Self::User(bytes), Self::Directory))
    }
}

/// What a snapshot contains besides the machine's state.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Trailer {
    pub(super) directory: Directory,
    pub(super) history: History,
}

/// The last applied index of each term. It tells which entries a snapshot was made from.
#[derive(Debug, Clone, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct History(BTreeMap<Term, Index>);

impl History {
    pub(super) fn extend_to(&mut self, last: Position) {
        self.0.insert(last.term, last.index);
    }

    /// Returns whether an entry has been applied. A leader appends its entries one after the other,
    /// so any of them has been applied if a later one of its term has.
    pub(super) fn contains(&self, entry: Position) -> bool {
        entry.index <= self.0.get(&entry.term).copied().unwrap_or(0)
    }
}

/// Combines the machine's snapshot and the trailer into one snapshot. The trailer goes at the end,
/// so that the machine's bytes need not be moved. `None` stands for its initial state.
pub(super) fn encode_snapshot(trailer: &Trailer, machine: Option<Vec<u8>>) -> Vec<u8> {
    let trailer = serialize(&(trailer, machine.is_some()));
    let mut bytes = machine.unwrap_or_default();
    bytes.reserve_exact(trailer.len() + size_of::<u32>());
    bytes.extend_from_slice(&trailer);
    bytes.extend_from_slice(&(trailer.len() as u32).to_le_bytes());
    bytes
}

/// Splits a snapshot into the trailer and the machine's bytes, if it has any.
pub(super) fn decode_snapshot(bytes: &[u8]) -> (Trailer, Option<&[u8]>) {
    let (rest, length) = bytes.split_last_chunk().expect(OWN_DATA);
    let (machine, trailer) = rest.split_at(rest.len() - u32::from_le_bytes(*length) as usize);
    let (trailer, has_machine): (_, bool) = from_slice(trailer).expect(OWN_DATA);
    (trailer, has_machine.then_some(machine))
}

pub(super) fn serialize(value: &impl BorshSerialize) -> Vec<u8> {
    to_vec(value).expect("writing to a Vec cannot fail")
}
