//! Checks the byte queue's blocking and wakeups with the `interleave` model checker.
//!
//! `holds(bound, scenario)` runs a scenario under every schedule with up to `bound` preemptions,
//! and fails on a panic or a deadlock. It returns the number of schedules, which the tests check to
//! be sure that they explored something.
//!
//! `byte_queue(1)` has space for two one-byte frames, so a third write blocks. A frame's space is
//! freed by the `read` after the one that returned it.
//!
//! `main.rs` replaces `std` with the checker's version.

use std::thread;

use interleave::{assert_explored, holds, until_others_wait};

use crate::lock::{Disconnected, Writer, byte_queue};

fn write(writer: &mut Writer, frame: &[u8]) -> Result<(), Disconnected> {
    let mut grant = writer.grant(frame.len())?;
    grant.as_mut().copy_from_slice(frame);
    grant.commit(frame.len())
}

#[test]
fn no_wakeup_is_lost_when_the_queue_runs_full_or_empty() {
    let schedules = holds(2, || {
        let (mut writer, mut reader) = byte_queue(1);
        let writing = thread::spawn(move || {
            for number in 1..=3 {
                write(&mut writer, &[number]).unwrap();
            }
        });

        for number in 1..=3 {
            assert_eq!(reader.read().unwrap(), [number]);
        }
        assert_eq!(reader.read(), None);
        writing.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_frame_keeps_its_space_until_the_next_read() {
    holds(2, || {
        let (mut writer, mut reader) = byte_queue(1);
        write(&mut writer, &[1]).unwrap();
        write(&mut writer, &[2]).unwrap();
        let first = reader.read().unwrap();

        // The queue is full while `first` is borrowed, so the third write must block.
        let writing = thread::spawn(move || write(&mut writer, &[3]));
        until_others_wait();
        assert!(!writing.is_finished());
        assert_eq!(first, [1]);

        assert_eq!(reader.read().unwrap(), [2]);
        writing.join().unwrap().unwrap();
        assert_eq!(reader.read().unwrap(), [3]);
    });
}

#[test]
fn the_writer_reuses_the_first_frame_while_the_reader_holds_the_second() {
    let schedules = holds(2, || {
        let (mut writer, mut reader) = byte_queue(1);
        write(&mut writer, &[1]).unwrap();
        write(&mut writer, &[2]).unwrap();
        let writing = thread::spawn(move || write(&mut writer, &[3]));

        reader.read();
        let second = reader.read().unwrap();
        writing.join().unwrap().unwrap();
        assert_eq!(second, [2]);
    });
    assert_explored(schedules, 4..);
}

#[test]
fn dropping_the_reader_wakes_a_blocked_writer() {
    let schedules = holds(2, || {
        let (mut writer, mut reader) = byte_queue(1);
        write(&mut writer, &[1]).unwrap();
        write(&mut writer, &[2]).unwrap();
        let writing = thread::spawn(move || write(&mut writer, &[3]));

        // The first frame is read but never freed, so the queue stays full.
        reader.read();
        drop(reader);
        assert_eq!(writing.join().unwrap(), Err(Disconnected));
    });
    assert_explored(schedules, 2..);
}

#[test]
fn frames_stay_in_order_when_they_do_not_fit_the_rest_of_a_buffer() {
    const LENGTHS: [usize; 5] = [1, 40, 40, 1, 40];

    let schedules = holds(1, || {
        let (mut writer, mut reader) = byte_queue(40);
        let writing = thread::spawn(move || {
            for len in LENGTHS {
                write(&mut writer, &vec![len as u8; len]).unwrap();
            }
        });

        for len in LENGTHS {
            assert_eq!(reader.read().unwrap(), vec![len as u8; len]);
        }
        assert_eq!(reader.read(), None);
        writing.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn the_number_of_queued_frames_is_bounded_even_if_they_are_tiny() {
    // The writer runs until it blocks, so this scenario needs no preemptions.
    holds(0, || {
        let (mut writer, reader) = byte_queue(128);
        let writing = thread::spawn(move || {
            let mut queued = 0;
            while write(&mut writer, &[1]).is_ok() {
                queued += 1;
            }
            queued
        });

        until_others_wait();
        drop(reader);

        // Each frame has an overhead, so far fewer fit than the 256 bytes of the queue suggest.
        let queued = writing.join().unwrap();
        assert!(queued < 20, "{queued} frames were queued");
    });
}
