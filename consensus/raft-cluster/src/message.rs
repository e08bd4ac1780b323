//! The messages between nodes.
//!
//! Every request has a reply. The sender interprets the reply together with the [`Context`] of its
//! request, so a late or duplicated reply cannot be mistaken for a newer one.

use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::log::Entry;
use crate::snapshot::Piece;
use crate::types::{Index, Position, Term};

/// A request from one node to another.
#[derive(Debug, Clone, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub enum Request {
    /// Asks for a vote (section 5.2).
    Vote(VoteRequest),
    /// Appends entries to the log, or is a heartbeat if there are none (section 5.3).
    Append(AppendRequest),
    /// Delivers a piece of a snapshot (section 7).
    InstallSnapshot { term: Term, piece: Piece },
    /// Tells the successor in a leadership transfer to start an election (dissertation, 3.10).
    TimeoutNow { term: Term },
}

/// A candidate's request for a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct VoteRequest {
    pub term: Term,
    /// The last entry in the candidate's log.
    pub last: Position,
    pub ballot: Ballot,
}

/// The kind of an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub enum Ballot {
    /// A trial that changes no node's term (dissertation, 9.6).
    PreVote,
    /// An ordinary election, which follows a successful pre-vote.
    Real,
    /// An election that the leader asked for. Nodes vote in it although they have a live leader.
    Handed,
}

/// A leader's request to append entries to a follower's log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct AppendRequest {
    pub term: Term,
    /// The entry that precedes `entries`.
    pub previous: Position,
    /// Consecutive entries.
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub commit: Index,
}

/// The message that a node sends back for a [`Request`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct Reply {
    /// The term of the node that answers. If it is higher than its own, the sender steps down.
    pub term: Term,
    pub answer: Answer,
}

/// The outcome of a request, as reported in its [`Reply`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub enum Answer {
    /// The vote is granted, the entries are durable, or the election has been started.
    Yes,
    /// The request is rejected, for example because its term is over.
    No,
    /// The log differs or is shorter. Retry from this index.
    Differs(Index),
    /// This many bytes of the snapshot have arrived. If that is all of them, it is durable.
    Have(u64),
}

/// What the sender remembers about a request until it is answered. It is never sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Context {
    /// The sender's term.
    pub term: Term,
    /// When it was sent, by the sender's clock.
    pub sent_at: Duration,
    /// When it is sent again, if it has not been answered.
    pub lost_at: Duration,
    /// An answer confirms this round of heartbeats, and all earlier ones.
    pub round: u64,
    pub asked: Asked,
}

/// A summary of a [`Request`], with only what is needed to interpret its reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Asked {
    Vote(Ballot),
    /// Entries after index `previous`. A heartbeat has length 0.
    Append {
        previous: Index,
        length: u64,
        commit: Index,
    },
    InstallSnapshot {
        last: Position,
        size: u64,
    },
    TimeoutNow,
}

impl Request {
    /// Returns the sender's term.
    pub fn term(&self) -> Term {
        match self {
            Self::Vote(VoteRequest { term, .. })
            | Self::Append(AppendRequest { term, .. })
            | Self::InstallSnapshot { term, .. }
            | Self::TimeoutNow { term } => *term,
        }
    }
}
