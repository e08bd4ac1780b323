//! Compares the pipeline's variants with stages built by hand on the channels of other crates.

use std::time::{Duration, Instant};

use benches::{Contender, Suite};
use pipeline::lock::Limits;

type Numbers = Box<dyn Iterator<Item = u64> + Send>;

pub(crate) fn run(suite: &mut Suite) {
    handoff(suite);
    work(suite);
}

fn handoff(suite: &mut Suite) {
    let about = "a number passes through a stage with one worker, which adds one to it; the default \
                 capacity is 8 per worker.";
    let mut scenario = suite.scenario("pipeline/handoff", "slots", about);
    for capacity in [Limits::with_workers(1).capacity, 1_024] {
        let contender = |name, start_stage: fn(Numbers, Limits) -> Numbers| {
            Contender::new(name, move |count| {
                let results = start_stage(numbers(count), Limits { workers: 1, capacity });
                measure(results, count, add_one)
            })
        };
        let contenders = vec![
            contender("lock", |input, limits| lock(input, limits, add_one)),
            contender("channel", |input, limits| channel(input, limits, add_one)),
            #[cfg(feature = "competitors")]
            contender("crossfire", competitors::crossfire_add_one),
            #[cfg(feature = "competitors")]
            contender("crossbeam", competitors::crossbeam_add_one),
        ];
        scenario.compare(capacity, contenders);
    }
}

fn work(suite: &mut Suite) {
    let about = "the workers spend about a microsecond on each number, at the default capacity, and \
                 the results must stay in order.";
    let mut scenario = suite.scenario("pipeline/work", "workers", about);
    for workers in scenario.with_cores(&[1]) {
        let contender = |name, start_stage: fn(Numbers, Limits) -> Numbers| {
            Contender::new(name, move |count| {
                let results = start_stage(numbers(count), Limits::with_workers(workers));
                measure(results, count, compute)
            })
        };
        let contenders = vec![
            contender("lock", |input, limits| lock(input, limits, compute)),
            contender("channel", |input, limits| channel(input, limits, compute)),
            #[cfg(feature = "competitors")]
            contender("crossbeam", competitors::crossbeam_compute),
        ];
        scenario.compare(workers, contenders);
    }
}

fn lock(input: Numbers, limits: Limits, work: fn(u64) -> u64) -> Numbers {
    Box::new(pipeline::lock::map(input, limits, work))
}

fn channel(input: Numbers, Limits { workers, capacity }: Limits, work: fn(u64) -> u64) -> Numbers {
    let limits = pipeline::channel::Limits { workers, capacity };
    Box::new(pipeline::channel::map(input, limits, work))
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

    use super::{Limits, Numbers, add_one, compute};

    pub(super) fn crossfire_add_one(input: Numbers, limits: Limits) -> Numbers {
        let (sender, receiver) = crossfire::spsc::bounded_blocking(limits.capacity);
        thread::spawn(move || {
            for number in input {
                sender.send(add_one(number)).unwrap();
            }
        });
        Box::new(iter::from_fn(move || receiver.recv().ok()))
    }

    pub(super) fn crossbeam_add_one(input: Numbers, limits: Limits) -> Numbers {
        let (sender, receiver) = crossbeam_channel::bounded(limits.capacity);
        thread::spawn(move || {
            for number in input {
                sender.send(add_one(number)).unwrap();
            }
        });
        Box::new(receiver.into_iter())
    }

    /// Puts the workers between two channels, and lets the consumer restore the order.
    pub(super) fn crossbeam_compute(input: Numbers, limits: Limits) -> Numbers {
        let (job_sender, jobs) = crossbeam_channel::bounded(limits.capacity);
        let (result_sender, results) = crossbeam_channel::bounded(limits.capacity);
        thread::spawn(move || {
            for job in input.enumerate() {
                job_sender.send(job).unwrap();
            }
        });
        for _ in 0..limits.workers {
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
