//! Compares the bounded channels of std and other crates, for the page "Which channel?".
//!
//! One iteration is one message. The channels share no trait, so macros write their benchmarks.

use benches::{Group, Run, Sweep, time_tasks, time_threads};
use criterion::{Bencher, BenchmarkId};
use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::runtime::Runtime;

const SENDERS: Sweep = Sweep { values: &[1.0, 2.0, 8.0], unit: "senders" };

/// The number of messages that each channel can buffer.
const CAPACITY: usize = 1_024;

fn main() {
    let mut run = Run::start("channels", "message");
    run.sweep("threads", THREADS, SENDERS, threads);
    run.sweep("tasks", TASKS, SENDERS, tasks);
    run.finish();
}

/// Returns the benchmark of the blocking channel that the function `$open` creates.
macro_rules! on_threads {
    ($open:path) => {
        |bencher: &mut Bencher<'_>, &senders: &usize| {
            bencher.iter_custom(|messages| {
                let (sender, receiver) = $open(CAPACITY);
                // Not every receiver is `Sync`. The last thread locks it once, and keeps it.
                let receiver = Mutex::new(receiver);
                let timed = time_threads(senders + 1, |index| {
                    let mut sum = 0;
                    if index < senders {
                        for number in share(messages, index, senders) {
                            sender.send(number).expect("the channel is open");
                        }
                    } else {
                        let receiver = receiver.lock();
                        for _ in 0..messages {
                            sum += receiver.recv().expect("the channel is open");
                        }
                    }
                    sum
                });
                assert_all_arrived(&timed.results, messages);
                timed.elapsed
            });
        }
    };
}

const THREADS: &str = "Threads send numbers to one receiving thread, as fast as they can.";

fn threads(group: &mut Group<'_>, senders: f64) {
    let id = |name| BenchmarkId::new(name, senders);
    let count = senders as usize;
    group.bench_with_input(id("std"), &count, on_threads!(std::sync::mpsc::sync_channel));
    group.bench_with_input(id("crossbeam"), &count, on_threads!(crossbeam_channel::bounded));
    group.bench_with_input(id("flume"), &count, on_threads!(flume::bounded));
    group.bench_with_input(id("kanal"), &count, on_threads!(kanal::bounded));
    group.bench_with_input(id("crossfire"), &count, on_threads!(crossfire::mpsc::bounded_blocking));
}

/// Returns the benchmark of an async channel, given the names of its two methods.
macro_rules! in_tasks {
    ($open:path, $send:ident, $recv:ident) => {
        |bencher: &mut Bencher<'_>, &senders: &usize| {
            let runtime = Runtime::new().expect("the threads start");
            bencher.iter_custom(|messages| {
                #[allow(unused_mut, reason = "only tokio's receiver has to be mutable")]
                let (sender, mut receiver) = $open(CAPACITY);
                let mut tasks = Vec::new();
                for index in 0..senders {
                    let sender = sender.clone();
                    let send = async move {
                        for number in share(messages, index, senders) {
                            sender.$send(number).await.expect("the channel is open");
                        }
                        0
                    };
                    tasks.push(send.boxed());
                }
                let receive = async move {
                    let mut sum = 0;
                    for _ in 0..messages {
                        sum += receiver.$recv().await.expect("the channel is open");
                    }
                    sum
                };
                tasks.push(receive.boxed());

                let timed = time_tasks(&runtime, tasks);
                assert_all_arrived(&timed.results, messages);
                timed.elapsed
            });
        }
    };
}

const TASKS: &str = "Tasks send numbers to one receiving task, as fast as they can.";

fn tasks(group: &mut Group<'_>, senders: f64) {
    let id = |name| BenchmarkId::new(name, senders);
    let count = senders as usize;
    group.bench_with_input(id("tokio"), &count, in_tasks!(tokio::sync::mpsc::channel, send, recv));
    group.bench_with_input(id("flume"), &count, in_tasks!(flume::bounded, send_async, recv_async));
    group.bench_with_input(id("kanal"), &count, in_tasks!(kanal::bounded_async, send, recv));
    group.bench_with_input(
        id("crossfire"),
        &count,
        in_tasks!(crossfire::mpsc::bounded_async, send, recv),
    );
}

/// Returns the numbers that the sender with this index sends.
fn share(messages: u64, index: usize, senders: usize) -> impl Iterator<Item = u64> {
    (1 + index as u64..=messages).step_by(senders)
}

/// Checks the sums of what each thread or task has received, which is zero for a sender.
fn assert_all_arrived(sums: &[u64], messages: u64) {
    assert_eq!(sums.iter().sum::<u64>(), (1..=messages).sum::<u64>(), "a wrong message arrived");
}
