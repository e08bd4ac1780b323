//! The errors that clients see. Their codes and texts are etcd's, because clients match on both.

use raft_cluster::service;
use tonic::{Code, Status};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Error {
    EmptyKey,
    KeyNotFound,
    ValueProvided,
    LeaseProvided,
    DuplicateKey,
    TooManyOperations,
    Compacted,
    FutureRevision,
    LeaseNotFound,
    LeaseExists,
    TtlTooLarge,
    RequestTooLarge,
    TooManyRequests,
    NoSpace,
    /// A read or a stream found no leader.
    NoLeader,
    /// No leader accepted a write, so it did not happen and never will.
    NotProposed,
    /// A write may have happened, or may still happen.
    TimedOut,
    Stopped,
    InvalidPeerUrl,
    PeerUrlExists,
    MemberNotFound,
    MemberExists,
    LastMember,
    /// Removing a member would leave too few running voters for a majority.
    Unhealthy,
    NotLeader,
    BadTransferee,
    AuthNotEnabled,
    AuthFailed,
    MissingToken,
    InvalidToken,
}

impl Error {
    fn code_and_text(self) -> (Code, &'static str) {
        use Code::{
            DeadlineExceeded, FailedPrecondition, InvalidArgument, NotFound, OutOfRange,
            ResourceExhausted, Unauthenticated, Unavailable,
        };
        match self {
            Self::EmptyKey => (InvalidArgument, "key is not provided"),
            Self::KeyNotFound => (InvalidArgument, "key not found"),
            Self::ValueProvided => (InvalidArgument, "value is provided"),
            Self::LeaseProvided => (InvalidArgument, "lease is provided"),
            Self::DuplicateKey => (InvalidArgument, "duplicate key given in txn request"),
            Self::TooManyOperations => (InvalidArgument, "too many operations in txn request"),
            Self::Compacted => (OutOfRange, "mvcc: required revision has been compacted"),
            Self::FutureRevision => (OutOfRange, "mvcc: required revision is a future revision"),
            Self::LeaseNotFound => (NotFound, "requested lease not found"),
            Self::LeaseExists => (FailedPrecondition, "lease already exists"),
            Self::TtlTooLarge => (OutOfRange, "too large lease TTL"),
            Self::RequestTooLarge => (InvalidArgument, "request is too large"),
            Self::TooManyRequests => (ResourceExhausted, "too many requests"),
            Self::NoSpace => (ResourceExhausted, "mvcc: database space exceeded"),
            Self::NoLeader => (Unavailable, "no leader"),
            // etcd's Go client sends a write again after `DeadlineExceeded`, but not after
            // `Unavailable`. Swapping the next two codes would make it apply writes twice.
            Self::NotProposed => (DeadlineExceeded, "no leader"),
            Self::TimedOut => (Unavailable, "request timed out"),
            Self::Stopped => (Unavailable, "server stopped"),
            Self::InvalidPeerUrl => (InvalidArgument, "given member URLs are invalid"),
            Self::PeerUrlExists => (FailedPrecondition, "Peer URLs already exists"),
            Self::MemberNotFound => (NotFound, "member not found"),
            Self::MemberExists => (FailedPrecondition, "member ID already exist"),
            Self::LastMember => {
                (FailedPrecondition, "re-configuration failed due to not enough started members")
            }
            Self::Unhealthy => (Unavailable, "unhealthy cluster"),
            Self::NotLeader => (FailedPrecondition, "not leader"),
            Self::BadTransferee => (FailedPrecondition, "bad leader transferee"),
            Self::AuthNotEnabled => (FailedPrecondition, "authentication is not enabled"),
            Self::AuthFailed => {
                (InvalidArgument, "authentication failed, invalid user ID or password")
            }
            Self::MissingToken => (InvalidArgument, "user name is empty"),
            Self::InvalidToken => (Unauthenticated, "invalid auth token"),
        }
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        let (code, text) = error.code_and_text();
        Self::new(code, format!("etcdserver: {text}"))
    }
}

impl From<service::Error> for Error {
    fn from(error: service::Error) -> Self {
        match error {
            service::Error::Unknown => Self::TimedOut,
            service::Error::NoLeader => Self::NoLeader,
            service::Error::NotLeader => Self::NotLeader,
            service::Error::Overloaded => Self::TooManyRequests,
            service::Error::TooLarge => Self::RequestTooLarge,
            service::Error::Stopped => Self::Stopped,
            service::Error::InvalidMember => Self::InvalidPeerUrl,
            service::Error::MemberExists | service::Error::MemberRemoved => Self::MemberExists,
            service::Error::LastMember => Self::LastMember,
            service::Error::NoMajorityLeft => Self::Unhealthy,
        }
    }
}
