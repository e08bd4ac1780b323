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
    answers: BTreeMap<K, (R, A)>,
    /// The keys, oldest first. Eviction must depend on the log and not on a clock, so that all
    /// nodes remember the same keys.
    order: VecDeque<K>,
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
        let is_new = match self.answers.get(key) {
            Some((done, _)) if *done != request => return Err(Reused),
            known => known.is_none(),
        };
        if is_new {
            let answer = apply(&request);
            self.remember(key.clone(), request, answer);
        }
        Ok(&self.answers[key].1)
    }

    /// Restores one answer. Call it in the order that [`answers`](Self::answers) returned.
    pub fn remember(&mut self, key: K, request: R, answer: A) {
        if self.order.len() == self.capacity {
            let oldest = self.order.pop_front().expect("the capacity is not 0");
            self.answers.remove(&oldest);
        }
        self.order.push_back(key.clone());
        self.answers.insert(key, (request, answer));
    }

    /// Returns all keys, requests and answers, oldest first, for a snapshot.
    pub fn answers(&self) -> impl Iterator<Item = (&K, &R, &A)> {
        self.order.iter().map(|key| {
            let (request, answer) = &self.answers[key];
            (key, request, answer)
        })
    }
}
