//! A Raft leader copies its log to the other nodes. An entry that it declares committed must never
//! be lost. This leader commits whatever three of the five nodes have, and yet a committed entry
//! was overwritten.
//!
//! Two rules of Raft matter here. A node votes only for a candidate whose last entry is from at
//! least as high a term as its own last entry. And a new leader overwrites all entries that differ
//! from its log.
//!
//! Fix `committed`, so that it commits as much as is safe.

pub struct Leader {
    /// The term in which this node is the leader.
    pub term: u64,
    /// For each entry, the term in which it was created.
    pub log: Vec<u64>,
    /// For each node, including the leader, how many entries of this log it has.
    pub copied: [usize; 5],
}

impl Leader {
    /// Returns how many entries, from the start of the log, are known to be committed.
    pub fn committed(&self) -> usize {
        for length in (1..=self.log.len()).rev() {
            let nodes = self.copied.iter().filter(|copied| **copied >= length).count();
            if nodes >= 3 {
                return length;
            }
        }
        0
    }
}
