//! Deduplicates the requests that clients repeat (section 8; dissertation, 6.3).
//!
//! A client that gets no answer sends its request again, although the first one may have been
//! applied. The state machine therefore remembers answers under an idempotency key that the client
//! chooses. [`Sessions`] is a part of the replicated state and must be included in snapshots, or a
//! node that restores one would apply a request that the others skip.

use std::collections::{BTreeMap, VecDeque};

/// The answers to the latest requests, by idempotency key. A key can be a session and a sequence
/// number, or a random value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sessions<K, R, A> {
    /// The number of answers to remember.
    capacity: usize,
    answers: BTreeMap<K, Applied<R, A>>,
    /// The keys, oldest first. Eviction must depend on the log and not on a clock, so that all
    /// nodes remember the same keys.
    order: VecDeque<K>,
}

/// A request that has been applied, and its answer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Applied<R, A> {
    request: R,
    answer: A,
}

/// The key has been used for a different request, so this request was not applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this key was used for a different request; give each request its own key")]
pub struct Reused;

impl<K: Ord + Clone, R: PartialEq, A> Sessions<K, R, A> {
    /// Creates a table for `capacity` answers. A request that is repeated after its answer has been
    /// evicted is applied again.
    ///
    /// # Panics
    ///
    /// If `capacity` is 0.
    pub fn new(capacity: usize) -> Self {
        assert!(capacity > 0, "the capacity must be at least 1");
        Self { capacity, answers: BTreeMap::new(), order: VecDeque::new() }
    }

    /// Applies a request unless its key is known, and returns the first answer for that key.
    ///
    /// # Errors
    ///
    /// If the key has been used for a different request.
    pub fn once(&mut self, key: &K, request: R, apply: impl FnOnce(&R) -> A) -> Result<&A, Reused> {
        match self.answers.get(key) {
            Some(applied) if applied.request != request => return Err(Reused),
            Some(_) => {}
            None => {
                let answer = apply(&request);
                self.remember(key.clone(), request, answer);
            }
        }
        Ok(&self.answers[key].answer)
    }

    /// Restores one answer. Call it in the order that [`answers`](Self::answers) returned.
    pub fn remember(&mut self, key: K, request: R, answer: A) {
        if self.order.len() == self.capacity {
            let oldest = self.order.pop_front().expect("the capacity is not 0");
            self.answers.remove(&oldest);
        }
        self.order.push_back(key.clone());
        self.answers.insert(key, Applied { request, answer });
    }

    /// Returns all keys, requests and answers, oldest first, for a snapshot.
    pub fn answers(&self) -> impl Iterator<Item = (&K, &R, &A)> {
        self.order.iter().map(|key| {
            let Applied { request, answer } = &self.answers[key];
            (key, request, answer)
        })
    }
}
