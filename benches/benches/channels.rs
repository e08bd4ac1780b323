//! Compares the bounded channels of std and other crates, for the page "Which channel?".

use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::Instant;

use benches::{Contender, Scenario};
use criterion::Criterion;
use tokio::runtime::Builder;
use tokio::sync::mpsc;

/// The number of messages that each channel can buffer.
const CAPACITY: usize = 1_024;

pub(crate) fn run(criterion: &mut Criterion) {
    threads(criterion);
    tasks(criterion);
}

/// `channels/threads` by senders: time per message when threads send numbers to one receiving
/// thread.
fn threads(criterion: &mut Criterion) {
    // This is a macro because the channels share no trait.
    macro_rules! contender {
        ($name:literal, $senders:ident, $channel:expr) => {
            Contender::new($name, move |messages| {
                let start = Instant::now();
                let (sender, receiver) = $channel;
                thread::scope(|scope| {
                    for index in 0..$senders {
                        let sender = sender.clone();
                        scope.spawn(move || {
                            for number in 0..share(messages, $senders, index) {
                                sender.send(number).unwrap();
                            }
                        });
                    }
                    drop(sender);

                    let mut received = 0;
                    while receiver.recv().is_ok() {
                        received += 1;
                    }
                    assert_eq!(received, messages);
                });
                start.elapsed()
            })
        };
    }

    let mut scenario = Scenario::new(criterion, "channels/threads");
    for senders in [1, 4] {
        let contenders = vec![
            contender!("std", senders, sync_channel(CAPACITY)),
            contender!("crossbeam", senders, crossbeam_channel::bounded(CAPACITY)),
            contender!("flume", senders, flume::bounded(CAPACITY)),
            contender!("kanal", senders, kanal::bounded(CAPACITY)),
            contender!("crossfire", senders, crossfire::mpsc::bounded_blocking(CAPACITY)),
        ];
        scenario.compare(senders, contenders);
    }
}

/// `channels/tasks` by senders: time per message when tasks send numbers to one receiving task, on
/// a runtime with two threads.
fn tasks(criterion: &mut Criterion) {
    // This is a macro because the channels share no trait.
    macro_rules! contender {
        ($name:literal, $senders:ident, $channel:expr, $send:ident, $recv:ident, $is_message:ident) => {
            Contender::new($name, move |messages| {
                let runtime = Builder::new_multi_thread().worker_threads(2).build().unwrap();
                runtime.block_on(async {
                    let start = Instant::now();
                    #[allow(unused_mut, reason = "only tokio's receiver must be mutable")]
                    let (sender, mut receiver) = $channel;
                    for index in 0..$senders {
                        let sender = sender.clone();
                        tokio::spawn(async move {
                            for number in 0..share(messages, $senders, index) {
                                sender.$send(number).await.unwrap();
                            }
                        });
                    }
                    drop(sender);

                    let consumer = tokio::spawn(async move {
                        let mut received = 0;
                        while receiver.$recv().await.$is_message() {
                            received += 1;
                        }
                        received
                    });
                    assert_eq!(consumer.await.unwrap(), messages);
                    start.elapsed()
                })
            })
        };
    }

    let mut scenario = Scenario::new(criterion, "channels/tasks");
    for senders in [1, 4] {
        let contenders = vec![
            contender!("tokio", senders, mpsc::channel(CAPACITY), send, recv, is_some),
            contender!("flume", senders, flume::bounded(CAPACITY), send_async, recv_async, is_ok),
            contender!("kanal", senders, kanal::bounded_async(CAPACITY), send, recv, is_ok),
            contender!(
                "crossfire",
                senders,
                crossfire::mpsc::bounded_async(CAPACITY),
                send,
                recv,
                is_ok
            ),
        ];
        scenario.compare(senders, contenders);
    }
}

/// Returns how many of `messages` the sender with this `index` sends. The shares add up exactly.
fn share(messages: u64, senders: usize, index: usize) -> u64 {
    (messages + index as u64) / senders as u64
}
