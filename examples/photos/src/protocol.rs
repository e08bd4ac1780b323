//! What the coordinator and its workers agree on. A worker makes three kinds of `POST` request:
//!
//! | path                  | request       | response                                          |
//! |-----------------------|---------------|---------------------------------------------------|
//! | `v2/jobs`             |               | a ticket and an original, or 204 if there is none |
//! | `v2/heartbeat/TICKET` |               | 200, or 410 if the lease has ended                |
//! | `v2/report/TICKET`    | a [`Report`]  | the same, or 503 if it must be sent again         |
//!
//! A ticket is a random name for one lease. The version in the paths keeps a worker of another
//! version from getting a job.

use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};

/// A worker that is silent for this long loses its job.
pub(crate) const LEASE: Duration = Duration::from_secs(10);
/// Several heartbeats in a row may be lost before the lease ends.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// How long a request for a job waits if the queue is empty (long polling).
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a picture may take to cross the network.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_mins(2);
/// The ticket is in a header, so that heartbeats can start while the original is still arriving.
pub(crate) const TICKET_HEADER: &str = "ticket";

/// A picture in all its sizes, or the reason why it can never be converted.
pub(crate) type Report = Result<Vec<Jpeg>, String>;

/// A picture in one size.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Jpeg {
    pub(crate) width: u16,
    pub(crate) content: Vec<u8>,
}
