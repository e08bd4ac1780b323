//! In Raft, time is divided into numbered terms. A candidate becomes the leader of a term if a
//! majority of the nodes vote for it. Here, two candidates sometimes win the same term.
//!
//! Fix `request_vote`. The first candidate of a term must get the vote, also if the answer was lost
//! and it asks again. A node that has voted in a later term may always refuse.

use std::sync::Mutex;

#[derive(Default)]
pub struct Node {
    last_vote: Mutex<Vote>,
}

#[derive(Default)]
struct Vote {
    term: u64,
    candidate: String,
}

impl Node {
    /// Returns whether this node votes for the candidate. Terms start at 1.
    pub fn request_vote(&self, term: u64, candidate: &str) -> bool {
        let mut last_vote = self.last_vote.lock().unwrap();
        if term < last_vote.term {
            return false;
        }
        *last_vote = Vote { term, candidate: candidate.to_owned() };
        true
    }
}
