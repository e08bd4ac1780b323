//! Solves the exercise `raft-vote`: how a Raft node decides on its vote.
//!
//! A node remembers its last vote, and refuses earlier terms as well as other candidates in the
//! same term. Any two majorities share a node, so at most one candidate wins a term.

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
        if term == last_vote.term && candidate != last_vote.candidate {
            return false;
        }
        *last_vote = Vote { term, candidate: candidate.to_owned() };
        true
    }
}
