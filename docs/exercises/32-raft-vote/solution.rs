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
