//! Limits how much a client that has not logged in may send on one connection.
//!
//! One HTTP/2 connection can open thousands of streams, at a dozen bytes each. If the client does
//! not read the responses, each stream holds kilobytes of memory, even if its request was refused.
//! A handler cannot limit that, because the HTTP/2 library queues responses after the handler has
//! finished, and answers some requests without calling it.
//!
//! The limit is therefore on the connection's input. When half of the allowance is spent, the client
//! is asked to move to a new connection, which fails none of its requests. When all of it is spent,
//! the connection is closed. The first request with a valid token lifts the limit.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::Notify;

const ALLOWANCE_BYTES: usize = 8 << 10;
/// What a request is charged in addition to its bytes, so that there are at most 32 of them.
const REQUEST_BYTES: usize = 256;
/// The most that one read returns while the limit applies.
const READ_BYTES: usize = 512;

/// What one connection may still send.
pub(crate) struct Allowance {
    state: Mutex<State>,
    half_spent: Notify,
}

#[derive(Clone, Copy)]
enum State {
    Limited { spent: usize },
    Unlimited,
}

/// Charges an allowance for everything that is read, and fails once it is spent.
pub(crate) struct MeteredReader<R> {
    reader: R,
    allowance: Arc<Allowance>,
    must_yield: bool,
}

impl Allowance {
    pub(crate) fn new() -> Self {
        Self { state: Mutex::new(State::Limited { spent: 0 }), half_spent: Notify::new() }
    }

    pub(crate) fn is_limited(&self) -> bool {
        matches!(*self.state.lock(), State::Limited { .. })
    }

    pub(crate) fn lift_limit(&self) {
        *self.state.lock() = State::Unlimited;
    }

    pub(crate) fn charge_request(&self) {
        self.charge(REQUEST_BYTES);
    }

    /// Waits until half of the allowance is spent. Only one task may wait.
    pub(crate) async fn half_spent(&self) {
        self.half_spent.notified().await;
    }

    fn charge(&self, bytes: usize) {
        if let State::Limited { spent } = &mut *self.state.lock() {
            *spent += bytes;
            if *spent >= ALLOWANCE_BYTES / 2 {
                self.half_spent.notify_one();
            }
        }
    }
}

impl<R> MeteredReader<R> {
    pub(crate) fn new(reader: R, allowance: Arc<Allowance>) -> Self {
        Self { reader, allowance, must_yield: false }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for MeteredReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let state = *self.allowance.state.lock();
        let State::Limited { spent } = state else {
            return Pin::new(&mut self.reader).poll_read(context, buffer);
        };
        if spent >= ALLOWANCE_BYTES {
            return Poll::Ready(Err(io::Error::other("too much input without a login")));
        }
        // The library passes no request on for as long as there is more to read. Without a pause
        // after each read, a large request would spend the allowance before its token is seen.
        if self.must_yield {
            self.must_yield = false;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }

        let mut bytes = [0; READ_BYTES];
        let mut chunk = ReadBuf::new(&mut bytes[..buffer.remaining().min(READ_BYTES)]);
        ready!(Pin::new(&mut self.reader).poll_read(context, &mut chunk))?;
        buffer.put_slice(chunk.filled());
        self.allowance.charge(chunk.filled().len());
        self.must_yield = true;
        Poll::Ready(Ok(()))
    }
}
