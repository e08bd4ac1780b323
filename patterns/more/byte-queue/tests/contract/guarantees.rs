//! One test for each guarantee of the byte queue. Wakeups are tested in `tests/schedules`.
//!
//! The writer reserves space with `grant`, fills it, and sends it as one frame with `commit`.
//! `byte_queue(capacity)` has space for two frames of that size.
//!
//! `with_timeout`, from `main.rs`, turns a deadlock into a failure.

use byte_queue::{Disconnected, Reader, Writer, byte_queue};

use crate::with_timeout;

fn write(writer: &mut Writer, frame: &[u8]) -> Result<(), Disconnected> {
    let mut grant = writer.grant(frame.len())?;
    grant.as_mut().copy_from_slice(frame);
    grant.commit(frame.len())
}

#[track_caller]
fn assert_reads(reader: &mut Reader, expected: &[u8]) {
    assert_eq!(reader.read(), Some(expected));
}

#[test]
fn the_reader_gets_all_frames_in_order_and_then_none() {
    with_timeout(|| {
        let (mut writer, mut reader) = byte_queue(100);
        write(&mut writer, b"one").unwrap();
        write(&mut writer, b"two").unwrap();
        drop(writer);

        assert_reads(&mut reader, b"one");
        assert_reads(&mut reader, b"two");
        assert_eq!(reader.read(), None);
        assert_eq!(reader.read(), None);
    });
}

#[test]
fn a_frame_may_be_shorter_than_its_grant() {
    with_timeout(|| {
        let (mut writer, mut reader) = byte_queue(100);
        let mut grant = writer.grant(100).unwrap();
        grant.as_mut()[..3].copy_from_slice(b"one");
        grant.commit(3).unwrap();

        assert_reads(&mut reader, b"one");
    });
}

#[test]
fn an_unused_grant_or_an_empty_frame_sends_nothing() {
    with_timeout(|| {
        let (mut writer, mut reader) = byte_queue(100);
        let _ = writer.grant(50).unwrap();
        writer.grant(50).unwrap().commit(0).unwrap();
        write(&mut writer, b"one").unwrap();

        assert_reads(&mut reader, b"one");
    });
}

#[test]
fn small_frames_queue_up_without_blocking_the_writer() {
    const FRAMES: usize = 2_000;
    // The most that a one-byte frame takes.
    const SPACE_PER_FRAME: usize = 32;

    with_timeout(|| {
        // The queue holds twice its capacity.
        let (mut writer, mut reader) = byte_queue(FRAMES * SPACE_PER_FRAME / 2);
        for _ in 0..FRAMES {
            write(&mut writer, &[1]).unwrap();
        }

        for _ in 0..FRAMES {
            assert_reads(&mut reader, &[1]);
        }
    });
}

#[test]
fn writing_fails_once_the_reader_is_dropped() {
    with_timeout(|| {
        let (mut writer, reader) = byte_queue(10);
        drop(reader);
        assert_eq!(write(&mut writer, b"one"), Err(Disconnected));
    });
}

#[test]
#[should_panic = "at least one byte"]
fn a_capacity_of_zero_panics() {
    byte_queue(0);
}

#[test]
#[should_panic = "more capacity"]
fn a_grant_larger_than_the_capacity_panics() {
    let (mut writer, _) = byte_queue(10);
    let _ = writer.grant(11);
}

#[test]
#[should_panic = "larger grant"]
fn committing_more_than_was_granted_panics() {
    let (mut writer, _reader) = byte_queue(10);
    let _ = writer.grant(5).unwrap().commit(6);
}
