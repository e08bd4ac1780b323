//! Well-known mistakes in byte queues, shown on a naive one: a buffer with a read position and a
//! write position. Each test passes by showing the damage in its last assertion.

use std::ops::Range;

struct NaiveQueue {
    buffer: Vec<u8>,
    read_position: usize,
    write_position: usize,
}

#[derive(Debug, PartialEq)]
struct Full;

impl NaiveQueue {
    fn new(capacity: usize) -> Self {
        Self { buffer: vec![0; capacity], read_position: 0, write_position: 0 }
    }

    fn write(&mut self, frame: &[u8]) -> Result<(), Full> {
        let end = self.write_position + frame.len();
        let space = self.buffer.get_mut(self.write_position..end).ok_or(Full)?;
        space.copy_from_slice(frame);
        self.write_position = end;
        Ok(())
    }

    /// Consumes all unread bytes, and returns their range in the buffer.
    ///
    /// In Go this would return a slice of the buffer. Rust would reject the next write while that
    /// slice is in use, so this returns its position instead.
    fn read(&mut self) -> Range<usize> {
        let unread = self.read_position..self.write_position;
        self.read_position = self.write_position;
        unread
    }
}

/// The queue stores bytes but not where each message ends.
///
/// Two messages that are written before the next read arrive as one. Store each frame's length.
#[test]
fn without_framing_two_messages_become_one() {
    let mut queue = NaiveQueue::new(10);
    queue.write(b"pay 1").unwrap();
    queue.write(b"0").unwrap();

    let frame = queue.read();
    assert_eq!(&queue.buffer[frame], b"pay 10", "two messages were read as one");
}

/// The write position only moves forward.
///
/// Once it reaches the end, the queue stays full even after everything has been read. Reuse the
/// space of frames that have been read.
#[test]
fn without_reusing_space_the_queue_stays_full() {
    let mut queue = NaiveQueue::new(10);
    queue.write(&[0; 10]).unwrap();
    queue.read();

    assert_eq!(queue.write(&[0]), Err(Full), "the queue is full although it is empty");
}

/// The queue starts again at the front as soon as `read` has returned all frames.
///
/// The reader is still using the last frame, and the next write overwrites it. Reuse the space only
/// when the reader is done with it.
#[test]
fn reusing_space_too_early_overwrites_a_frame() {
    let mut queue = NaiveQueue::new(10);
    queue.write(b"pay 10").unwrap();
    let frame = queue.read();

    queue.read_position = 0;
    queue.write_position = 0;
    queue.write(b"pay 99").unwrap();

    assert_eq!(&queue.buffer[frame], b"pay 99", "the frame changed while it was being read");
}
