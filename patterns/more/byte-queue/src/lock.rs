//! A byte queue built on a mutex and two condition variables.
//!
//! The writer fills two buffers in turn. It splits each frame off the current buffer as a `Bytes`,
//! a reference-counted slice, and appends it to a list. The mutex only protects that list, so both
//! sides work on their bytes without holding it.
//!
//! When the current buffer is full, the writer waits until the reader has dropped all frames of the
//! other one, which `BytesMut::try_reclaim` can tell from the reference count.

use std::collections::VecDeque;
use std::sync::Arc;
use std::{fmt, mem};

use bytes::{Bytes, BytesMut};
use parking_lot::{Condvar, Mutex};

/// Even a tiny frame uses this much of a buffer. That limits the number of queued frames, so that
/// their `Bytes` handles cannot take much more memory than the buffers do.
const MIN_FRAME_SPACE: usize = size_of::<Bytes>();

/// The writing end of a byte queue.
#[derive(Debug)]
pub struct Writer {
    shared: Arc<Shared>,
    capacity: usize,
    /// The unused rest of the buffer that is being filled.
    current: BytesMut,
    /// The other buffer, which may still contain unread frames.
    spare: BytesMut,
}

/// The reading end of a byte queue.
#[derive(Debug)]
pub struct Reader {
    shared: Arc<Shared>,
    /// The frame that the last call to `read` returned.
    frame: Option<Bytes>,
}

/// Space for one frame. Fill it through `as_mut` and then [`commit`](Self::commit) it.
///
/// Dropping the grant sends nothing.
#[derive(Debug)]
#[must_use = "nothing is sent until the grant is committed"]
pub struct Grant<'a> {
    writer: &'a mut Writer,
    len: usize,
}

/// The error returned to a [`Writer`] whose [`Reader`] has been dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disconnected;

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    frame_queued: Condvar,
    frame_freed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    frames: VecDeque<Bytes>,
    /// Whether one of the two ends has been dropped.
    disconnected: bool,
}

/// Creates a queue for frames of up to `capacity` bytes. It has two buffers of that size.
///
/// # Panics
///
/// If `capacity` is 0.
#[track_caller]
pub fn byte_queue(capacity: usize) -> (Writer, Reader) {
    assert!(capacity > 0, "a byte queue needs a capacity of at least one byte");

    let shared = Arc::new(Shared::default());
    let writer = Writer {
        shared: Arc::clone(&shared),
        capacity,
        current: BytesMut::zeroed(capacity),
        spare: BytesMut::zeroed(capacity),
    };
    (writer, Reader { shared, frame: None })
}

impl Writer {
    /// Reserves space for a frame of up to `len` bytes, blocking until enough is free.
    ///
    /// The space is not zeroed: it may contain bytes of earlier frames.
    ///
    /// # Errors
    ///
    /// If there is not enough space and the reader has been dropped. While there is space, only
    /// [`Grant::commit`] reports a dropped reader.
    ///
    /// # Panics
    ///
    /// If `len` exceeds the queue's capacity, because the wait would never end.
    #[track_caller]
    pub fn grant(&mut self, len: usize) -> Result<Grant<'_>, Disconnected> {
        assert!(len <= self.capacity, "a frame of {len} bytes needs a queue with more capacity");

        if len > self.current.len() {
            self.reclaim_spare()?;
            self.spare.resize(self.capacity, 0);
            mem::swap(&mut self.current, &mut self.spare);
        }
        Ok(Grant { writer: self, len })
    }

    /// Blocks until the reader has dropped every frame in the spare buffer.
    fn reclaim_spare(&mut self) -> Result<(), Disconnected> {
        self.spare.clear();

        let mut state = self.shared.state.lock();
        while !self.spare.try_reclaim(self.capacity) {
            if state.disconnected {
                return Err(Disconnected);
            }
            self.shared.frame_freed.wait(&mut state);
        }
        Ok(())
    }
}

impl Grant<'_> {
    /// Sends the first `len` bytes to the reader as one frame. If `len` is 0, nothing is sent.
    ///
    /// # Errors
    ///
    /// If the frame cannot be sent because the reader has been dropped.
    ///
    /// # Panics
    ///
    /// If `len` exceeds the length of the grant.
    #[track_caller]
    pub fn commit(self, len: usize) -> Result<(), Disconnected> {
        assert!(len <= self.len, "cannot commit {len} bytes: ask for a larger grant");
        if len == 0 {
            return Ok(());
        }

        let buffer = &mut self.writer.current;
        let space = len.max(MIN_FRAME_SPACE).min(buffer.len());
        let mut frame = buffer.split_to(space).freeze();
        frame.truncate(len);

        let shared = &self.writer.shared;
        let mut state = shared.state.lock();
        if state.disconnected {
            return Err(Disconnected);
        }
        state.frames.push_back(frame);
        drop(state);

        shared.frame_queued.notify_one();
        Ok(())
    }
}

impl AsMut<[u8]> for Grant<'_> {
    fn as_mut(&mut self) -> &mut [u8] {
        &mut self.writer.current[..self.len]
    }
}

impl Reader {
    /// Frees the space of the previous frame and returns the next, blocking until there is one.
    ///
    /// Returns `None` once the writer has been dropped and all frames have been read.
    pub fn read(&mut self) -> Option<&[u8]> {
        self.frame = None;

        // The writer checks the reference count and starts to wait without releasing the mutex in
        // between. Taking the mutex before notifying therefore rules out a lost wakeup.
        let mut state = self.shared.state.lock();
        self.shared.frame_freed.notify_one();

        while state.frames.is_empty() && !state.disconnected {
            self.shared.frame_queued.wait(&mut state);
        }
        self.frame = state.frames.pop_front();
        self.frame.as_deref()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shared.state.lock().disconnected = true;
        self.shared.frame_queued.notify_one();
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.shared.state.lock().disconnected = true;
        self.shared.frame_freed.notify_one();
    }
}

impl fmt::Display for Disconnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the reader of the byte queue has been dropped")
    }
}

impl std::error::Error for Disconnected {}
