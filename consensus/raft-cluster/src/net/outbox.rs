//! Queues the messages for one peer, and matches the peer's answers to their senders.
//!
//! Two kinds of messages share a connection. A *request* is one of Raft's own messages, such as a
//! vote request, and is answered by a *reply*. A *call* is a message between services, such as a
//! command that is forwarded to the leader, and is answered by a *response*.
//!
//! Each message gets a number, which its answer repeats, so answers can arrive in any order. A
//! message uses up capacity until it is answered. One that does not fit is rejected at once, so a
//! slow peer can neither block a sender nor make the queue grow without limit.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::MAX_PENDING_BYTES;
use super::frame::{Frame, invalid};
use crate::message::{Reply, Request};
use crate::traits::Answerer;

/// The limit on unanswered requests and calls to one peer.
pub(super) const MAX_UNANSWERED: usize = 1024;
/// The limit on unanswered calls, so that many small calls leave capacity for Raft's requests. No
/// bytes are reserved, so large calls can still fill the outbox until they are answered.
const MAX_CALLS: usize = 768;
/// Every message counts as at least this many bytes, which enforces `MAX_UNANSWERED`.
const MIN_WEIGHT: usize = MAX_PENDING_BYTES.div_ceil(MAX_UNANSWERED);

/// Why a call has no response.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CallError {
    /// The peer has certainly not received it.
    NotSent,
    /// The peer may have received it.
    Lost,
}

/// The outbox is full, or its connection has closed.
struct NotQueued;

/// The bounded send queue of one outgoing connection, and the senders that wait for an answer.
///
/// Dropping the outbox tells every waiting sender that no answer will come.
pub(super) struct Outbox {
    queue: mpsc::Sender<Vec<u8>>,
    next_number: AtomicU64,
    /// One permit per byte, shared by requests and calls.
    capacity: Arc<Semaphore>,
    call_slots: Arc<Semaphore>,
    unanswered: Mutex<BTreeMap<u64, Unanswered>>,
}

struct Unanswered {
    recipient: Recipient,
    _capacity: OwnedSemaphorePermit,
}

/// Who waits for an answer. Dropping a recipient tells it that there is none.
enum Recipient {
    Raft(Answerer),
    Caller { response: oneshot::Sender<Vec<u8>>, _slot: OwnedSemaphorePermit },
}

impl Outbox {
    /// Returns an outbox, and the queue of frames to write to the connection.
    pub(super) fn new() -> (Arc<Self>, mpsc::Receiver<Vec<u8>>) {
        let (queue, frames) = mpsc::channel(MAX_UNANSWERED);
        let outbox = Self {
            queue,
            next_number: AtomicU64::new(1),
            capacity: Arc::new(Semaphore::new(MAX_PENDING_BYTES)),
            call_slots: Arc::new(Semaphore::new(MAX_CALLS)),
            unanswered: Mutex::default(),
        };
        (Arc::new(outbox), frames)
    }

    /// Queues a Raft request. If the outbox is full, `answer` is dropped.
    pub(super) fn send_raft_request(&self, request: Request, answer: Answerer) {
        // Raft treats a request that was not queued like one that the network has lost.
        let _ = self.enqueue(|number| Frame::Request(number, request), Recipient::Raft(answer));
    }

    /// Queues a call, and returns the receiver for its response. Fails if the outbox is full.
    pub(super) fn send_call(&self, call: Vec<u8>) -> Result<oneshot::Receiver<Vec<u8>>, CallError> {
        let slot = Arc::clone(&self.call_slots).try_acquire_owned();
        let slot = slot.map_err(|_| CallError::NotSent)?;
        let (response, receiver) = oneshot::channel();
        let recipient = Recipient::Caller { response, _slot: slot };
        let queued = self.enqueue(|number| Frame::Call(number, call), recipient);
        queued.map_err(|NotQueued| CallError::NotSent)?;
        Ok(receiver)
    }

    /// Numbers a frame and queues it. Fails, and drops `recipient`, if there is no capacity for it.
    fn enqueue(
        &self,
        frame: impl FnOnce(u64) -> Frame,
        recipient: Recipient,
    ) -> Result<(), NotQueued> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let bytes = frame(number).to_bytes();
        let weight = u32::try_from(bytes.len().max(MIN_WEIGHT)).map_err(|_| NotQueued)?;
        let capacity = Arc::clone(&self.capacity).try_acquire_many_owned(weight);
        let capacity = capacity.map_err(|_| NotQueued)?;
        self.unanswered.lock().insert(number, Unanswered { recipient, _capacity: capacity });
        // The queue has a slot for every unanswered message, so this fails only if the connection
        // has closed, or if a faulty peer has answered messages that are still queued. `recipient`
        // then stays registered, at most until the outbox is dropped.
        self.queue.try_send(bytes).map_err(|_| NotQueued)
    }

    /// Delivers a reply or a response to the sender that waits for it.
    pub(super) fn deliver(&self, frame: Frame) -> io::Result<()> {
        match frame {
            Frame::Reply(number, reply) => self.take_recipient(number)?.deliver_reply(reply),
            Frame::Response(number, bytes) => self.take_recipient(number)?.deliver_response(bytes),
            Frame::Request(..) | Frame::Call(..) | Frame::KeepAlive | Frame::Progress(_) => {
                return Err(invalid("the peer sent a request on a connection for replies"));
            }
        }
        Ok(())
    }

    /// Marks a message as answered, which frees its capacity, and returns who waits for the answer.
    fn take_recipient(&self, number: u64) -> io::Result<Recipient> {
        let Some(unanswered) = self.unanswered.lock().remove(&number) else {
            return Err(invalid("the peer answered a request that was never sent"));
        };
        Ok(unanswered.recipient)
    }
}

impl Recipient {
    fn deliver_reply(self, reply: Option<Reply>) {
        // Only a faulty peer answers a call with a reply.
        let Self::Raft(answer) = self else { return };
        // `None` means that the peer has dropped the request.
        let Some(reply) = reply else { return };
        answer.answer(reply);
    }

    fn deliver_response(self, bytes: Option<Vec<u8>>) {
        // Only a faulty peer answers a request with a response.
        let Self::Caller { response, .. } = self else { return };
        // `None` means that the peer has dropped the call.
        let Some(bytes) = bytes else { return };
        // The caller may have been cancelled.
        let _ = response.send(bytes);
    }
}
