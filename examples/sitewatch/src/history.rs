//! The latest checks of one site, and the state that follows from them.
//!
//! The state is computed and never stored, so it cannot disagree with the checks after a crash.

use std::collections::VecDeque;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::Serialize;

/// The number of consecutive failed checks after which a site counts as down.
pub(crate) const FAILURES_UNTIL_DOWN: usize = 3;

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize, Serialize)]
pub(crate) struct Check {
    /// Milliseconds since 1970. This is only a label, so a clock that jumps reorders nothing.
    pub(crate) at: i64,
    #[serde(flatten)]
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Outcome {
    /// The site's metric, or its response time in milliseconds.
    Value(f64),
    /// Why the check failed. This text is public.
    Problem(String),
}

/// A check on its way to the recorder.
#[derive(Debug)]
pub(crate) struct Update {
    /// The site's position in the configuration.
    pub(crate) site: usize,
    pub(crate) check: Check,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    NotChecked,
    Up,
    /// The latest check has failed, but too few in a row for an alert.
    Failing,
    Down,
}

/// A bounded queue of checks, oldest first.
#[derive(Debug)]
pub(crate) struct History {
    entries: VecDeque<Entry>,
    capacity: usize,
}

#[derive(Debug)]
struct Entry {
    /// The check's sequence number in the write-ahead log.
    sequence: u64,
    check: Check,
}

impl Check {
    pub(crate) fn value(&self) -> Option<f64> {
        match self.outcome {
            Outcome::Value(value) => Some(value),
            Outcome::Problem(_) => None,
        }
    }
}

impl History {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { entries: VecDeque::new(), capacity }
    }

    /// Adds a check. If the history is full, the oldest one is dropped.
    pub(crate) fn push(&mut self, sequence: u64, check: Check) {
        if self.entries.len() == self.capacity {
            self.entries.pop_front();
        }
        self.entries.push_back(Entry { sequence, check });
    }

    pub(crate) fn checks(&self) -> impl DoubleEndedIterator<Item = &Check> {
        self.entries.iter().map(|entry| &entry.check)
    }

    pub(crate) fn latest(&self) -> Option<&Check> {
        self.checks().next_back()
    }

    /// Returns the sequence number from which on this history needs the write-ahead log.
    pub(crate) fn oldest_sequence(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.sequence)
    }

    pub(crate) fn state(&self) -> State {
        let recent = self.checks().rev().take(FAILURES_UNTIL_DOWN);
        let failures = recent.take_while(|check| check.value().is_none()).count();
        match failures {
            0 if self.entries.is_empty() => State::NotChecked,
            0 => State::Up,
            FAILURES_UNTIL_DOWN => State::Down,
            _ => State::Failing,
        }
    }
}
