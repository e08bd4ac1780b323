//! Well-known wrong batchers. Each test passes by showing the damage in its last assertion.
//!
//! The clock is paused and jumps ahead whenever all tasks are waiting, so times are exact.

use std::mem;
use std::time::Duration;

use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval_at, sleep};

const SECOND: Duration = Duration::from_secs(1);
const BATCH_SIZE: usize = 3;
const FLUSH_INTERVAL: Duration = Duration::from_secs(10);
const WRITE_TIME: Duration = Duration::from_secs(5);

/// Writes a batch when it is full, and also on every tick of a fixed interval.
async fn naive_batcher(mut items: Receiver<u32>, written: Sender<Vec<u32>>) {
    let mut batch = Vec::new();
    let mut ticker = interval_at(Instant::now() + FLUSH_INTERVAL, FLUSH_INTERVAL);
    loop {
        let is_due = tokio::select! {
            item = items.recv() => {
                let Some(item) = item else { return };
                batch.push(item);
                batch.len() == BATCH_SIZE
            }
            _ = ticker.tick() => !batch.is_empty(),
        };
        if is_due {
            sleep(WRITE_TIME).await;
            written.send(mem::take(&mut batch)).await.unwrap();
        }
    }
}

/// The input ends in the middle of a batch, and the batcher returns at once.
///
/// The items of that batch are never written. Write them before returning.
#[tokio::test(start_paused = true)]
async fn the_last_batch_is_lost() {
    let (producer, items) = mpsc::channel(10);
    let (written, mut batches) = mpsc::channel(10);
    tokio::spawn(naive_batcher(items, written));

    for item in 1..=5 {
        producer.send(item).await.unwrap();
    }
    drop(producer);

    assert_eq!(batches.recv().await, Some(vec![1, 2, 3]));
    assert_eq!(batches.recv().await, None, "4 and 5 were never written");
}

/// The ticker runs regardless of when the first item of a batch arrived.
///
/// An item that arrives just before a tick is written alone, although the next one is only a
/// second behind it. Start the timer when the first item arrives.
#[tokio::test(start_paused = true)]
async fn a_stale_tick_writes_a_batch_of_one() {
    let (producer, items) = mpsc::channel(10);
    let (written, mut batches) = mpsc::channel(10);
    tokio::spawn(naive_batcher(items, written));

    sleep(FLUSH_INTERVAL.saturating_sub(Duration::from_millis(10))).await;
    producer.send(1).await.unwrap();
    sleep(SECOND).await;
    producer.send(2).await.unwrap();

    assert_eq!(batches.recv().await, Some(vec![1]));
}

/// A timer as in Go before 1.23: it fires into a channel, and `reset` does not empty that channel.
struct Timer {
    sender: Sender<()>,
    fired: Receiver<()>,
    /// Dropping the set cancels the countdown.
    countdown: JoinSet<()>,
}

impl Timer {
    fn start(delay: Duration) -> Self {
        let (sender, fired) = mpsc::channel(1);
        let mut timer = Self { sender, fired, countdown: JoinSet::new() };
        timer.reset(delay);
        timer
    }

    fn reset(&mut self, delay: Duration) {
        let sender = self.sender.clone();
        self.countdown = JoinSet::new();
        self.countdown.spawn(async move {
            sleep(delay).await;
            let _ = sender.try_send(());
        });
    }
}

/// Writes a batch when it is full or the timer fires, and resets the same timer after each write.
async fn batcher_with_reused_timer(mut items: Receiver<u32>, written: Sender<Vec<u32>>) {
    let mut batch = Vec::new();
    let mut timer = Timer::start(FLUSH_INTERVAL);
    loop {
        let is_due = tokio::select! {
            biased; // Go chooses at random, and takes this order half of the time.
            Some(item) = items.recv() => {
                batch.push(item);
                batch.len() == BATCH_SIZE
            }
            _ = timer.fired.recv() => true,
        };
        if is_due {
            written.send(mem::take(&mut batch)).await.unwrap();
            sleep(WRITE_TIME).await;
            timer.reset(FLUSH_INTERVAL);
        }
    }
}

/// The timer fires while a full batch is being written, and is reset after the write.
///
/// The old expiry is still in the timer's channel, so the next item is written alone and at once
/// instead of waiting 10 seconds. Use a new timer for each batch.
#[tokio::test(start_paused = true)]
async fn a_timer_that_fired_before_its_reset_writes_a_batch_of_one() {
    let (producer, items) = mpsc::channel(10);
    let (written, mut batches) = mpsc::channel(10);
    tokio::spawn(batcher_with_reused_timer(items, written));

    sleep(FLUSH_INTERVAL.saturating_sub(SECOND)).await;
    for item in 1..=4 {
        producer.send(item).await.unwrap();
    }
    assert_eq!(batches.recv().await, Some(vec![1, 2, 3]));

    let write_started = Instant::now();
    assert_eq!(batches.recv().await, Some(vec![4]));
    assert_eq!(write_started.elapsed(), WRITE_TIME, "item 4 did not wait for the timer");
}

/// The batcher receives nothing while it writes, and its channel holds only one item.
///
/// The producer has to wait for the disk. Leave enough capacity for the next batch.
#[tokio::test(start_paused = true)]
async fn producers_wait_for_the_write() {
    let (producer, items) = mpsc::channel(1);
    let (written, _batches) = mpsc::channel(10);
    tokio::spawn(naive_batcher(items, written));

    let start = Instant::now();
    for item in 1..=5 {
        producer.send(item).await.unwrap();
    }
    assert_eq!(start.elapsed(), WRITE_TIME);
}

/// The buffer is full, and the producer ignores the error from `try_send`.
///
/// Nothing in the output shows that lines are missing. Count them, and write the count.
#[test]
fn dropped_items_leave_no_trace() {
    let (producer, mut lines) = mpsc::channel(2);
    for line in ["started", "connected", "payment failed", "retrying"] {
        let _ = producer.try_send(line);
    }

    let mut written = Vec::new();
    lines.blocking_recv_many(&mut written, 10);
    let _ = producer.try_send("done");
    lines.blocking_recv_many(&mut written, 10);

    assert_eq!(written, ["started", "connected", "done"]);
}
