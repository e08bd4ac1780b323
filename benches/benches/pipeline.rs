//! Compares the pipeline's variants with stages built by hand on the channels of other crates.

use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;

type Numbers = Box<dyn Iterator<Item = u64> + Send>;

/// The number of results that each stage can buffer.
const CAPACITY: usize = 1_024;

pub(crate) fn run(criterion: &mut Criterion) {
    handoff(criterion);
    work(criterion);
}

/// `pipeline/handoff` by stages: time per number that passes through single-threaded stages, each
/// of which adds one to it.
fn handoff(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "pipeline/handoff");
    for stages in [1, 3] {
        let contender = |name, add_stage: fn(Numbers) -> Numbers| {
            Contender::new(name, move |count| {
                let mut results = numbers(count);
                for _ in 0..stages {
                    results = add_stage(results);
                }
                measure(results, count, |number| number + stages as u64)
            })
        };
        scenario.compare(
            stages,
            vec![
                contender("lock", |input| lock(input, 1, add_one)),
                contender("channel", |input| channel(input, 1, add_one)),
                #[cfg(feature = "competitors")]
                contender("crossfire", competitors::crossfire_add_one),
                #[cfg(feature = "competitors")]
                contender("crossbeam", competitors::crossbeam_add_one),
            ],
        );
    }
}

/// `pipeline/work` by workers: time per number when the workers spend about a microsecond on each
/// one and the results must stay in order.
fn work(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "pipeline/work");
    for workers in [1, 2, 4] {
        let contender = |name, start_stage: fn(Numbers, usize) -> Numbers| {
            Contender::new(name, move |count| {
                let results = start_stage(numbers(count), workers);
                measure(results, count, compute)
            })
        };
        scenario.compare(
            workers,
            vec![
                contender("lock", |input, workers| lock(input, workers, compute)),
                contender("channel", |input, workers| channel(input, workers, compute)),
                #[cfg(feature = "competitors")]
                contender("crossbeam", competitors::crossbeam_compute),
            ],
        );
    }
}

fn lock(input: Numbers, workers: usize, work: fn(u64) -> u64) -> Numbers {
    let work = move |number| Ok::<_, ()>(work(number));
    let limits = pipeline::lock::Limits { workers, capacity: CAPACITY };
    let results = pipeline::lock::stage(input.map(Ok), limits, work);
    Box::new(results.map(Result::unwrap))
}

fn channel(input: Numbers, workers: usize, work: fn(u64) -> u64) -> Numbers {
    let work = move |number| Ok::<_, ()>(work(number));
    let limits = pipeline::channel::Limits { workers, capacity: CAPACITY };
    let results = pipeline::channel::stage(input.map(Ok), limits, work);
    Box::new(results.map(Result::unwrap))
}

fn add_one(number: u64) -> u64 {
    number + 1
}

/// Does about a microsecond of arithmetic, in which each step depends on the previous one.
fn compute(number: u64) -> u64 {
    (0..600).fold(number, |word, _| (word ^ (word >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd))
}

fn numbers(count: u64) -> Numbers {
    Box::new(0..=count)
}

/// Measures from the first result, by which time all threads are running, to the last.
fn measure(mut results: Numbers, count: u64, expected: impl Fn(u64) -> u64) -> Duration {
    assert_eq!(results.next(), Some(expected(0)));

    let start = Instant::now();
    let mut received = 0;
    let mut last = 0;
    for result in results {
        received += 1;
        last = result;
    }
    let elapsed = start.elapsed();

    assert_eq!(received, count);
    assert_eq!(last, expected(count));
    elapsed
}

#[cfg(feature = "competitors")]
mod competitors {
    use std::collections::BTreeMap;
    use std::{iter, thread};

    use super::{CAPACITY, Numbers, add_one, compute};

    pub(super) fn crossfire_add_one(input: Numbers) -> Numbers {
        let (sender, receiver) = crossfire::spsc::bounded_blocking(CAPACITY);
        thread::spawn(move || {
            for number in input {
                sender.send(add_one(number)).unwrap();
            }
        });
        Box::new(iter::from_fn(move || receiver.recv().ok()))
    }

    pub(super) fn crossbeam_add_one(input: Numbers) -> Numbers {
        let (sender, receiver) = crossbeam_channel::bounded(CAPACITY);
        thread::spawn(move || {
            for number in input {
                sender.send(add_one(number)).unwrap();
            }
        });
        Box::new(receiver.into_iter())
    }

    /// Puts the workers between two channels, and lets the consumer restore the order.
    pub(super) fn crossbeam_compute(input: Numbers, workers: usize) -> Numbers {
        let (job_sender, jobs) = crossbeam_channel::bounded(CAPACITY);
        let (result_sender, results) = crossbeam_channel::bounded(CAPACITY);
        thread::spawn(move || {
            for job in input.enumerate() {
                job_sender.send(job).unwrap();
            }
        });
        for _ in 0..workers {
            let jobs = jobs.clone();
            let result_sender = result_sender.clone();
            thread::spawn(move || {
                for (index, number) in jobs {
                    result_sender.send((index, compute(number))).unwrap();
                }
            });
        }

        let mut out_of_order = BTreeMap::new();
        let mut next_index = 0;
        Box::new(iter::from_fn(move || {
            while !out_of_order.contains_key(&next_index) {
                let (index, result) = results.recv().ok()?;
                out_of_order.insert(index, result);
            }
            let result = out_of_order.remove(&next_index);
            next_index += 1;
            result
        }))
    }
}
