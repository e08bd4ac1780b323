//! A small state machine: some registers, and a hash of all entries that have been applied.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use raft_cluster::{Entry, Index, Payload};

use crate::simulated::register::Swap;

#[derive(Debug, Clone, Default)]
pub(crate) struct Machine {
    /// The last entry that has been applied.
    pub(crate) applied: Index,
    /// This is equal for two machines that have applied the same entries.
    pub(crate) hash: u64,
    values: BTreeMap<u8, u64>,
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
        let mut plain: Vec<u8> = Vec::new();
        plain.extend(self.applied.to_le_bytes());
        plain.extend(self.hash.to_le_bytes());
        for (&key, &value) in &self.values {
            plain.extend(Swap { key, value }.to_bytes());
        }
        let checksum = hash(plain.as_slice());
        plain.extend(checksum.to_le_bytes());

        let mut snapshot = vec![salt];
        snapshot.extend(xor(&plain, salt));
        snapshot
    }

    /// Reverses [`to_bytes`](Self::to_bytes), and panics if the checksum does not match.
    pub(crate) fn from_bytes(snapshot: &[u8]) -> Self {
        let (&salt, salted) = snapshot.split_first().unwrap();
        let plain = xor(salted, salt);
        let (body, checksum) = plain.split_last_chunk().unwrap();
        assert_eq!(u64::from_le_bytes(*checksum), hash(body), "the snapshot is corrupted");

        let (applied, rest) = body.split_first_chunk().unwrap();
        let (entries_hash, registers) = rest.split_first_chunk().unwrap();
        let swaps = registers.chunks(Swap::BYTES).map(Swap::from_bytes);
        Self {
            applied: Index::from_le_bytes(*applied),
            hash: u64::from_le_bytes(*entries_hash),
            values: swaps.map(|swap| (swap.key, swap.value)).collect(),
        }
    }
}

pub(crate) fn hash(value: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Applies the salt. Applying it a second time removes it.
fn xor(bytes: &[u8], salt: u8) -> Vec<u8> {
    bytes.iter().map(|byte| byte ^ salt).collect()
}
