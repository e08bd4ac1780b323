//! A small state machine: some registers, and a hash of all entries that have been applied.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use raft_cluster::{Entry, Index, Payload};

use crate::register::Swap;

#[derive(Debug, Clone, Default)]
pub(crate) struct Machine {
    /// The last entry that has been applied.
    pub(crate) applied: Index,
    /// This is equal for two machines that have applied the same entries.
    pub(crate) hash: u64,
    values: BTreeMap<u8, u64>,
}

pub(crate) fn hash(value: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Machine {
    /// Returns the value of a register, which is initially 0.
    pub(crate) fn value(&self, key: u8) -> u64 {
        self.values.get(&key).copied().unwrap_or(0)
    }

    /// Applies the next entry, and returns the previous value of its register.
    pub(crate) fn apply(&mut self, index: Index, entry: &Entry) -> u64 {
        assert_eq!(index, self.applied + 1, "an entry was skipped or repeated");
        self.applied = index;
        self.hash = hash(&(self.hash, entry));
        let Payload::Command(bytes) = &entry.payload else { return 0 };
        let Swap { key, value } = Swap::from_bytes(bytes);
        self.values.insert(key, value).unwrap_or(0)
    }

    /// Serializes the state. The salt makes each node's bytes different, as a hash map's order
    /// would, so that mixing the pieces of two snapshots is detected.
    pub(crate) fn to_bytes(&self, salt: u8) -> Vec<u8> {
        let mut bytes = vec![salt];
        bytes.extend(self.applied.to_le_bytes());
        bytes.extend(self.hash.to_le_bytes());
        for (key, value) in &self.values {
            bytes.extend(Swap { key: *key, value: *value }.to_bytes());
        }
        bytes.extend(hash(&bytes[1..]).to_le_bytes());
        for byte in &mut bytes[1..] {
            *byte ^= salt;
        }
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Self {
        let plain: Vec<u8> = bytes[1..].iter().map(|byte| byte ^ bytes[0]).collect();
        let (body, checksum) = plain.split_at(plain.len() - 8);
        assert_eq!(read_u64(checksum), hash(body), "the snapshot is corrupted");
        let values =
            body[16..].chunks(9).map(Swap::from_bytes).map(|swap| (swap.key, swap.value)).collect();
        Self { applied: read_u64(&body[..8]), hash: read_u64(&body[8..16]), values }
    }
}

fn read_u64(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes.try_into().unwrap())
}
