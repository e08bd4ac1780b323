//! A byte queue built on two channels.
//!
//! The writer fills two buffers in turn. It splits each frame off the current buffer as a `Bytes`,
//! a reference-counted slice, and sends it through the first channel.
//!
//! When the current buffer is full, the writer waits until the reader has dropped all frames of the
//! other one, which `BytesMut::try_reclaim` can tell from the reference count. The reader uses the
//! second channel to tell the writer when to check again.

use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::{fmt, mem};

use bytes::{Bytes, BytesMut};

/// Even a tiny frame uses this much of a buffer. That limits the number of queued frames, so that
/// their `Bytes` handles cannot take much more memory than the buffers do.
const MIN_FRAME_SPACE: usize = size_of::<Bytes>();

/// The writing end of a byte queue.
#[derive(Debug)]
pub struct Writer {
    frames: Sender<Bytes>,
    frame_freed: Receiver<()>,
    capacity: usize,
    /// The unused rest of the buffer that is being filled.
    current: BytesMut,
    /// The other buffer, which may still contain unread frames.
    spare: BytesMut,
}

/// The reading end of a byte queue.
#[derive(Debug)]
pub struct Reader {
    frames: Receiver<Bytes>,
    frame_freed: SyncSender<()>,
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

/// Creates a queue for frames of up to `capacity` bytes. It has two buffers of that size.
///
/// # Panics
///
/// If `capacity` is 0.
pub fn byte_queue(capacity: usize) -> (Writer, Reader) {
    assert!(capacity > 0, "a byte queue needs a capacity of at least one byte");

    #[allow(clippy::disallowed_methods, reason = "the buffers limit the number of frames")]
    let (frame_sender, frame_receiver) = mpsc::channel();
    let (freed_sender, freed_receiver) = mpsc::sync_channel(1);

    let writer = Writer {
        frames: frame_sender,
        frame_freed: freed_receiver,
        capacity,
        current: BytesMut::zeroed(capacity),
        spare: BytesMut::zeroed(capacity),
    };
    let reader = Reader { frames: frame_receiver, frame_freed: freed_sender, frame: None };
    (writer, reader)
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

        while !self.spare.try_reclaim(self.capacity) {
            self.frame_freed.recv().map_err(|_| Disconnected)?;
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
    pub fn commit(self, len: usize) -> Result<(), Disconnected> {
        assert!(len <= self.len, "cannot commit {len} bytes: ask for a larger grant");
        if len == 0 {
            return Ok(());
        }

        let buffer = &mut self.writer.current;
        let space = len.max(MIN_FRAME_SPACE).min(buffer.len());
        let mut frame = buffer.split_to(space).freeze();
        frame.truncate(len);

        self.writer.frames.send(frame).map_err(|_| Disconnected)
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

        // If the channel is full, a notification is already waiting for the writer.
        let _ = self.frame_freed.try_send(());

        self.frame = self.frames.recv().ok();
        self.frame.as_deref()
    }
}

impl fmt::Display for Disconnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the reader of the byte queue has been dropped")
    }
}

impl std::error::Error for Disconnected {}
