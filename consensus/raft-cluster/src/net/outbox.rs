//! The requests that are queued or unanswered on one outgoing connection.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::frame::{Frame, invalid};
use crate::message::Request;
use crate::traits::Answerer;

/// The limit on unanswered requests and calls to one peer.
pub(super) const MAX_UNANSWERED: usize = 1024;
/// Calls get only a part of that limit, so that they cannot crowd out Raft's own requests.
const MAX_CALLS: usize = 768;

/// Why a call has no response.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CallError {
    /// The peer has certainly not received it.
    NotSent,
    /// The peer may have received it.
    Lost,
}

/// Dropping the outbox tells every waiting sender that no reply will come.
pub(super) struct Outbox {
    queue: mpsc::Sender<Vec<u8>>,
    next_number: AtomicU64,
    /// One permit per byte.
    capacity: Arc<Semaphore>,
    /// Every request counts as at least this many bytes, which enforces `MAX_UNANSWERED`.
    min_weight: usize,
    call_slots: Arc<Semaphore>,
    unanswered: Mutex<BTreeMap<u64, Unanswered>>,
}

struct Unanswered {
    recipient: Recipient,
    _capacity: OwnedSemaphorePermit,
}

enum Recipient {
    Raft(Answerer),
    Caller { response: oneshot::Sender<Vec<u8>>, _slot: OwnedSemaphorePermit },
}

impl Outbox {
    /// Returns an outbox, and the queue of frames to write to the connection.
    pub(super) fn new(max_bytes: usize) -> (Arc<Self>, mpsc::Receiver<Vec<u8>>) {
        let (queue, frames) = mpsc::channel(MAX_UNANSWERED);
        let outbox = Self {
            queue,
            next_number: AtomicU64::new(1),
            capacity: Arc::new(Semaphore::new(max_bytes)),
            min_weight: max_bytes.div_ceil(MAX_UNANSWERED),
            call_slots: Arc::new(Semaphore::new(MAX_CALLS)),
            unanswered: Mutex::default(),
        };
        (Arc::new(outbox), frames)
    }

    /// Queues a Raft request. If the outbox is full, `answer` is dropped.
    pub(super) fn ask(&self, request: Request, answer: Answerer) {
        let _ = self.send(|number| Frame::Request(number, request), Recipient::Raft(answer));
    }

    /// Queues a call. Returns `None` if the outbox is full.
    pub(super) fn call(&self, request: Vec<u8>) -> Option<oneshot::Receiver<Vec<u8>>> {
        let slot = Arc::clone(&self.call_slots).try_acquire_owned().ok()?;
        let (response, receiver) = oneshot::channel();
        let recipient = Recipient::Caller { response, _slot: slot };
        self.send(|number| Frame::Call(number, request), recipient)?;
        Some(receiver)
    }

    /// Numbers a frame and queues it. Returns `None`, and drops `recipient`, if the outbox is full.
    fn send(&self, frame: impl FnOnce(u64) -> Frame, recipient: Recipient) -> Option<()> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let bytes = frame(number).to_bytes();
        let weight = u32::try_from(bytes.len().max(self.min_weight)).ok()?;
        let capacity = Arc::clone(&self.capacity).try_acquire_many_owned(weight).ok()?;
        self.unanswered.lock().insert(number, Unanswered { recipient, _capacity: capacity });
        // This fails only if the connection has closed, and then the outbox is about to be dropped.
        self.queue.try_send(bytes).ok()
    }

    /// Delivers a reply or a response to the sender of its request.
    pub(super) fn deliver(&self, frame: Frame) -> io::Result<()> {
        let (Frame::Reply(number, _) | Frame::Response(number, _)) = frame else {
            return Err(invalid("the peer sent a request on a connection for replies"));
        };
        let unanswered = self.unanswered.lock().remove(&number);
        match (frame, unanswered.map(|unanswered| unanswered.recipient)) {
            (_, None) => return Err(invalid("the peer answered a request that was never sent")),
            (Frame::Reply(_, Some(reply)), Some(Recipient::Raft(answer))) => answer.answer(reply),
            (Frame::Response(_, Some(bytes)), Some(Recipient::Caller { response, .. })) => {
                // The caller may have been cancelled.
                let _ = response.send(bytes);
            }
            // Dropping the recipient tells it that there is no answer.
            _ => {}
        }
        Ok(())
    }
}
