//! Compares the byte queue's variants with `rtrb` and with a channel of vectors.

use std::thread;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use byte_queue::{channel, lock};
use criterion::Criterion;

/// The number of bytes that each contender may use for queued frames.
const MEMORY: usize = 1 << 20;

/// The value of every byte in every frame.
const BYTE: u8 = 7;

pub(crate) fn run(criterion: &mut Criterion) {
    frames(criterion);
}

/// Builds the contender for one variant. This is a macro because the variants share no trait.
macro_rules! variant {
    ($name:literal, $module:ident, $len:expr) => {
        Contender::new($name, move |frames| {
            let (mut writer, mut reader) = $module::byte_queue(MEMORY / 2);
            let write = move || {
                let mut grant = writer.grant($len).unwrap();
                grant.as_mut().fill(BYTE);
                grant.commit($len).unwrap();
            };
            measure(frames, write, || reader.read().unwrap()[$len - 1])
        })
    };
}

/// `byte-queue/frames` by bytes: one thread writes frames, and another reads the last byte of each.
fn frames(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "byte-queue/frames");
    for len in [64, 1_500] {
        let contenders = vec![
            variant!("lock", lock, len),
            variant!("channel", channel, len),
            #[cfg(feature = "competitors")]
            Contender::new("rtrb", move |frames| competitors::measure_rtrb(frames, len)),
            #[cfg(feature = "competitors")]
            Contender::new("vectors", move |frames| competitors::measure_vectors(frames, len)),
        ];
        scenario.compare(len, contenders);
    }
}

/// Measures how long it takes to write `frames` frames on a new thread and read them on this one.
fn measure(frames: u64, mut write: impl FnMut() + Send, mut read: impl FnMut() -> u8) -> Duration {
    let start = Instant::now();
    thread::scope(|scope| {
        scope.spawn(move || {
            for _ in 0..frames {
                write();
            }
        });
        for _ in 0..frames {
            assert_eq!(read(), BYTE);
        }
    });
    start.elapsed()
}

#[cfg(feature = "competitors")]
mod competitors {
    use std::sync::mpsc::sync_channel;
    use std::thread;
    use std::time::Duration;

    use rtrb::RingBuffer;

    use super::{BYTE, MEMORY, measure};

    /// `rtrb` has no frames, so each one gets a header with its length.
    pub(super) fn measure_rtrb(frames: u64, len: usize) -> Duration {
        const HEADER: usize = size_of::<usize>();

        // Rounding up ensures that no header is split at the end of the ring.
        fn slot_size(len: usize) -> usize {
            (HEADER + len).next_multiple_of(HEADER)
        }

        let (mut writer, mut reader) = RingBuffer::new(MEMORY);

        let write = move || {
            let mut chunk = loop {
                match writer.write_chunk(slot_size(len)) {
                    Ok(chunk) => break chunk,
                    Err(_) => thread::yield_now(),
                }
            };
            let (first, second) = chunk.as_mut_slices();
            first[..HEADER].copy_from_slice(&len.to_ne_bytes());
            first[HEADER..].fill(BYTE);
            second.fill(BYTE);
            chunk.commit_all();
        };

        let read = || {
            let len = loop {
                match reader.read_chunk(HEADER) {
                    Ok(header) => {
                        break usize::from_ne_bytes(header.as_slices().0.try_into().unwrap());
                    }
                    Err(_) => thread::yield_now(),
                }
            };
            let chunk = reader.read_chunk(slot_size(len)).unwrap();
            let (first, second) = chunk.as_slices();
            let last_byte = *second.last().or(first.last()).unwrap();
            chunk.commit_all();
            last_byte
        };

        measure(frames, write, read)
    }

    pub(super) fn measure_vectors(frames: u64, len: usize) -> Duration {
        let (sender, receiver) = sync_channel(MEMORY / len);
        let write = move || sender.send(vec![BYTE; len]).unwrap();
        measure(frames, write, || receiver.recv().unwrap()[len - 1])
    }
}
