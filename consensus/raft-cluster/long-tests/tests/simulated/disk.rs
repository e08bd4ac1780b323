//! What nodes send each other, and what they write down.

use std::fmt;

use raft_cluster::message::{Reply, Request};
use raft_cluster::{Position, Save, Stored};

use crate::forward::Forwarded;

/// Names a request.
pub(crate) type Ticket = u64;

#[derive(Clone)]
pub(crate) enum Message {
    Ask(Ticket, Request),
    Answer(Ticket, Reply),
    Forwarded(Forwarded),
}

#[derive(Clone)]
pub(crate) struct Write(pub(crate) Save);

#[derive(Clone, Default)]
pub(crate) struct Disk {
    pub(crate) stored: Stored,
}

impl Disk {
    pub(crate) fn apply(&mut self, Write(save): Write) {
        let before = self.stored.hard_state;
        self.stored.apply(save);
        let after = self.stored.hard_state;
        let is_kept = before.term == after.term && before.vote.is_none_or(|_| before == after);
        assert!(is_kept || after.term > before.term, "from {before:?} to {after:?}");
    }

    /// Whether an entry is on it, in the log or in the snapshot.
    pub(crate) fn holds(&self, Position { term, index }: Position) -> bool {
        match index.checked_sub(self.stored.base() + 1) {
            None => true,
            Some(at) => self.stored.entries.get(at as usize).is_some_and(|it| it.term == term),
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ask(_, request) => write!(f, "{request:?}"),
            Self::Answer(_, reply) => write!(f, "{reply:?}"),
            Self::Forwarded(message) => write!(f, "{message:?}"),
        }
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
