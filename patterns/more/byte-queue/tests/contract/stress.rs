//! A stress test of the byte queue: one thread writes random frames, and another checks that they
//! arrive intact and in order.
//!
//! Rounds repeat for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.
//!
//! `with_timeout`, from `main.rs`, turns a deadlock into a failure.

use std::time::{Duration, Instant};
use std::{env, thread};

use byte_queue::{Disconnected, Writer, byte_queue};
use fastrand::Rng;

use crate::with_timeout;

const FRAMES: usize = 300;
/// Fills the unused part of each grant. The reader must never see those bytes.
const GARBAGE: u8 = 0xff;

#[test]
fn random_operations_deliver_every_frame_intact_and_in_order() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        with_timeout(run_round);
    }
}

fn run_round() {
    let capacity = fastrand::usize(1..300);
    let (writer, mut reader) = byte_queue(capacity);

    // Both threads generate the same frames from the same seed.
    let mut generator = Rng::new();
    let writers_generator = generator.clone();
    let writing = thread::spawn(move || write_frames(writer, writers_generator, capacity));

    // In half of the rounds the reader leaves early.
    let to_read = if fastrand::bool() { FRAMES } else { fastrand::usize(..FRAMES) };
    for _ in 0..to_read {
        let frame = reader.read().expect("a frame was lost");
        maybe_yield();
        assert_eq!(frame, next_frame(&mut generator, capacity));
    }
    if to_read == FRAMES {
        assert_eq!(reader.read(), None);
    }

    drop(reader);
    let result = writing.join().unwrap();
    assert!(result.is_ok() || to_read < FRAMES, "writing failed although the reader stayed");
}

/// Writes each frame into a grant of random size, and sometimes abandons a grant in between.
fn write_frames(
    mut writer: Writer,
    mut generator: Rng,
    capacity: usize,
) -> Result<(), Disconnected> {
    for _ in 0..FRAMES {
        if fastrand::u8(0..8) == 0 {
            let mut abandoned = writer.grant(fastrand::usize(0..=capacity))?;
            abandoned.as_mut().fill(GARBAGE);
        }

        let frame = next_frame(&mut generator, capacity);
        let mut grant = writer.grant(fastrand::usize(frame.len()..=capacity))?;
        grant.as_mut().fill(GARBAGE);
        grant.as_mut()[..frame.len()].copy_from_slice(&frame);
        maybe_yield();
        grant.commit(frame.len())?;
    }
    Ok(())
}

fn next_frame(generator: &mut Rng, capacity: usize) -> Vec<u8> {
    let mut frame = vec![0; generator.usize(1..=capacity)];
    generator.fill(&mut frame);
    frame
}

fn maybe_yield() {
    if fastrand::u8(0..16) == 0 {
        thread::yield_now();
    }
}
