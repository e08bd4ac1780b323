//! Solves the exercise `raft-commit`: how a Raft leader decides which entries are committed.
//!
//! It commits up to the last entry that is from its own term and that a majority has. That majority
//! refuses to vote for a candidate without the entry, so every later leader has it and all entries
//! before it.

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
            if nodes >= 3 && self.log[length - 1] == self.term {
                return length;
            }
        }
        0
    }
}
