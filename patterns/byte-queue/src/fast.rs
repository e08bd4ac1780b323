//! A byte queue built on a ring buffer, with no lock on the fast path.
//!
//! Frames are stored in the ring one after another, each behind a header with its length. The two
//! sides share two counters: the total bytes written and the total bytes freed. The bytes between
//! the two belong to the reader, and all others to the writer. A side hands bytes over by storing
//! its counter with `Release`, and takes them over by loading the other counter with `Acquire`.
//!
//! Each side caches the other's counter and reloads it only when it runs out of frames or space, so
//! the counters' cache lines rarely move between cores.
//!
//! The mutex is only used when a side has to block. That side sets its `waiting` flag and then
//! checks the other's counter. The other side stores its counter and then checks the flag. Both put
//! a `SeqCst` fence between the two steps, so at least one of them sees the other's store. Without
//! the fences, both could load a stale value, and the wakeup would be lost.
//!
//! In production, use `rtrb` or `bbqueue` instead of this file.
#![expect(unsafe_code, reason = "two threads access different parts of the same buffer")]

use std::cell::UnsafeCell;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, fence};
use std::sync::{Arc, Condvar, Mutex};
use std::{fmt, mem, slice, thread};

/// The size of the header in front of each frame.
const HEADER: usize = size_of::<usize>();

/// A header with this length tells the reader that the next frame is at the start of the ring.
const WRAP: usize = 0;

/// How often a waiting thread yields before it blocks. Waking it costs more than many frames do.
const YIELDS: usize = 10;

/// The writing end of a byte queue.
#[derive(Debug)]
pub struct Writer {
    ring: Arc<Ring>,
    capacity: usize,
    written: Cursor,
    /// The reader's counter when it was last loaded.
    cached_freed: u64,
}

/// The reading end of a byte queue.
#[derive(Debug)]
pub struct Reader {
    ring: Arc<Ring>,
    freed: Cursor,
    /// The writer's counter when it was last loaded.
    cached_written: u64,
    /// The space taken by the frame that the last call to `read` returned.
    borrowed: usize,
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

/// Creates a queue for frames of up to `capacity` bytes. Its ring can hold two such frames.
///
/// # Panics
///
/// If `capacity` is 0, or too large to allocate.
pub fn byte_queue(capacity: usize) -> (Writer, Reader) {
    assert!(capacity > 0, "a byte queue needs a capacity of at least one byte");
    assert!(capacity <= usize::MAX / 4, "the capacity is too large for the address space");

    let ring = Arc::new(Ring {
        bytes: (0..2 * slot_size(capacity)).map(|_| UnsafeCell::new(0)).collect(),
        writer: Side::default(),
        reader: Side::default(),
    });
    let writer =
        Writer { ring: Arc::clone(&ring), capacity, written: Cursor::default(), cached_freed: 0 };
    let reader = Reader { ring, freed: Cursor::default(), cached_written: 0, borrowed: 0 };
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

        // A frame must be contiguous. If it does not fit before the end of the ring, skip the rest.
        let until_end = self.ring.len() - self.written.offset;
        if until_end < slot_size(len) {
            self.wait_for_space(until_end)?;
            self.publish(WRAP, until_end);
        }

        self.wait_for_space(slot_size(len))?;
        Ok(Grant { writer: self, len })
    }

    fn wait_for_space(&mut self, size: usize) -> Result<(), Disconnected> {
        let ring = &self.ring;
        let needed = (self.written.total + size as u64).saturating_sub(ring.len() as u64);
        if self.cached_freed < needed {
            self.cached_freed = ring.writer.wait_for(&ring.reader, needed)?;
        }
        Ok(())
    }

    /// Writes a header and hands `size` bytes to the reader. The caller has waited for that space.
    fn publish(&mut self, len: usize, size: usize) {
        // SAFETY: The space is free, so it belongs to the writer until the store below.
        let header = unsafe { self.ring.slice_mut(self.written.offset, HEADER) };
        header.copy_from_slice(&len.to_ne_bytes());

        self.written.advance(size, self.ring.len());
        self.ring.writer.counter.0.store(self.written.total, Release);
        self.ring.reader.wake();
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

        if self.writer.ring.reader.dropped.load(Relaxed) {
            return Err(Disconnected);
        }
        self.writer.publish(len, slot_size(len));
        Ok(())
    }
}

impl AsMut<[u8]> for Grant<'_> {
    fn as_mut(&mut self) -> &mut [u8] {
        // SAFETY: `grant` waited for this space, and it belongs to the writer until `commit`.
        unsafe { self.writer.ring.slice_mut(self.writer.written.offset + HEADER, self.len) }
    }
}

impl Reader {
    /// Frees the space of the previous frame and returns the next, blocking until there is one.
    ///
    /// Returns `None` once the writer has been dropped and all frames have been read.
    pub fn read(&mut self) -> Option<&[u8]> {
        let previous = mem::take(&mut self.borrowed);
        self.free(previous);

        let mut len = self.next_header()?;
        if len == WRAP {
            self.free(self.ring.len() - self.freed.offset);
            len = self.next_header()?;
        }

        self.borrowed = slot_size(len);
        // SAFETY: The writer published the frame together with its header, which is not a second
        // `WRAP` because every frame fits at the start of the ring. The frame belongs to the reader
        // until the next call to `read`, which cannot happen while the slice is borrowed.
        Some(unsafe { self.ring.slice(self.freed.offset + HEADER, len) })
    }

    /// Blocks until the next header has been published, and returns the length in it.
    fn next_header(&mut self) -> Option<usize> {
        let ring = &self.ring;
        let needed = self.freed.total + HEADER as u64;
        if self.cached_written < needed {
            self.cached_written = ring.reader.wait_for(&ring.writer, needed).ok()?;
        }

        // SAFETY: The header has been published and not yet freed, so it belongs to the reader.
        let header = unsafe { ring.slice(self.freed.offset, HEADER) };
        Some(usize::from_ne_bytes(header.try_into().expect("the slice has the size of a header")))
    }

    /// Hands the next `size` bytes back to the writer.
    fn free(&mut self, size: usize) {
        self.freed.advance(size, self.ring.len());
        self.ring.reader.counter.0.store(self.freed.total, Release);
        self.ring.writer.wake();
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.ring.writer.dropped.store(true, Release);
        self.ring.reader.wake();
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.ring.reader.dropped.store(true, Release);
        self.ring.writer.wake();
    }
}

impl fmt::Display for Disconnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the reader of the byte queue has been dropped")
    }
}

impl std::error::Error for Disconnected {}

/// Returns the space that a frame takes. Rounding up ensures that a header fits before the end.
fn slot_size(len: usize) -> usize {
    (HEADER + len).next_multiple_of(HEADER)
}

/// The position of one side in the ring.
#[derive(Debug, Default)]
struct Cursor {
    /// The number of bytes passed since the queue was created.
    total: u64,
    /// This equals `total` modulo the ring's length, and saves a division on every access.
    offset: usize,
}

impl Cursor {
    fn advance(&mut self, size: usize, ring_len: usize) {
        self.total += size as u64;
        self.offset += size;
        if self.offset == ring_len {
            self.offset = 0;
        }
    }
}

#[derive(Debug)]
struct Ring {
    bytes: Box<[UnsafeCell<u8>]>,
    writer: Side,
    reader: Side,
}

// SAFETY: The counters assign each byte to one side at a time, and only that side accesses it.
unsafe impl Sync for Ring {}

impl Ring {
    fn len(&self) -> usize {
        self.bytes.len()
    }

    /// # Safety
    ///
    /// The bytes must belong to the calling side for as long as the slice is used.
    unsafe fn slice(&self, offset: usize, len: usize) -> &[u8] {
        let cells = &self.bytes[offset..offset + len];
        // SAFETY: The range is in bounds, and the caller guarantees that nothing writes to it.
        unsafe { slice::from_raw_parts(UnsafeCell::raw_get(cells.as_ptr()), len) }
    }

    /// # Safety
    ///
    /// As for [`slice`](Self::slice), and no other slice of these bytes may be in use.
    #[expect(clippy::mut_from_ref, reason = "the two sides borrow different parts of the ring")]
    unsafe fn slice_mut(&self, offset: usize, len: usize) -> &mut [u8] {
        let cells = &self.bytes[offset..offset + len];
        // SAFETY: The range is in bounds, and the caller guarantees exclusive access to it.
        unsafe { slice::from_raw_parts_mut(UnsafeCell::raw_get(cells.as_ptr()), len) }
    }
}

/// The state of the writer or the reader that the other side can see.
#[derive(Debug, Default)]
struct Side {
    /// The total of this side's [`Cursor`].
    counter: CacheAligned<AtomicU64>,
    dropped: AtomicBool,
    /// Whether this side has asked for a wakeup. It only changes while `mutex` is held.
    waiting: AtomicBool,
    mutex: Mutex<()>,
    wakeup: Condvar,
}

/// Gives a value its own cache line, or rather two, because CPUs may fetch lines in pairs.
#[derive(Debug, Default)]
#[repr(align(128))]
struct CacheAligned<T>(T);

impl Side {
    /// Blocks until the counter of `other` is at least `needed`, and returns its value.
    #[cold]
    fn wait_for(&self, other: &Self, needed: u64) -> Result<u64, Disconnected> {
        for _ in 0..YIELDS {
            if let Some(counter) = other.poll(needed)? {
                return Ok(counter);
            }
            thread::yield_now();
        }

        let mut guard = self.mutex.lock().unwrap();
        loop {
            self.waiting.store(true, Relaxed);
            fence(SeqCst);
            if let Some(counter) = other.poll(needed)? {
                return Ok(counter);
            }
            guard = self.wakeup.wait(guard).unwrap();
        }
    }

    /// Returns this side's counter if it is at least `needed`, or an error if it never will be.
    fn poll(&self, needed: u64) -> Result<Option<u64>, Disconnected> {
        // In the opposite order, a last frame that is sent between the two loads would be lost.
        let dropped = self.dropped.load(Acquire);
        let counter = self.counter.0.load(Acquire);

        if counter >= needed {
            Ok(Some(counter))
        } else if dropped {
            Err(Disconnected)
        } else {
            Ok(None)
        }
    }

    /// Wakes this side if it is waiting. The other side calls this after each of its stores.
    fn wake(&self) {
        fence(SeqCst);
        if !self.waiting.load(Relaxed) {
            return;
        }

        // The waiter holds the mutex from setting the flag until it blocks, so this notification
        // cannot come too early.
        let _guard = self.mutex.lock().unwrap();
        self.waiting.store(false, Relaxed);
        self.wakeup.notify_one();
    }
}
