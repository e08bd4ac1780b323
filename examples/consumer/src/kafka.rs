//! Consumes a Kafka topic, as one member of a consumer group.
//!
//! Kafka does not track single records. It keeps one offset per partition, where the next consumer
//! will start. Records finish out of order, so the offset to commit is that of the oldest
//! *unfinished* record, however many later ones are done.
//!
//! librdkafka announces a rebalance by a callback inside `poll`, and gives the partitions away when
//! the callback returns. The callback has to block until the running commands have ended, so the
//! loop has a thread of its own, and enters the runtime with `block_on`.

use std::collections::{BTreeSet, HashMap};
use std::sync::mpsc;
use std::time::Duration;
use std::{future, thread};

use anyhow::{Context as _, anyhow};
use parking_lot::Mutex;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext, Rebalance};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::BorrowedMessage;
use rdkafka::{ClientConfig, ClientContext, Message as _, Offset, TopicPartitionList};
use tokio::runtime::Handle;
use tokio::{select, task};

use crate::workers::{Finished, Settings, Workers};

/// How long a poll waits for a record, which is also how late the loop may notice a finished one.
const POLL_TIMEOUT: Duration = Duration::from_millis(10);
/// How long the program waits for the broker to confirm the last commit before it exits.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Consumes the topic until a signal arrives or a record fails.
pub(crate) async fn consume(
    brokers: &str,
    topic: &str,
    group: &str,
    settings: Settings,
) -> anyhow::Result<()> {
    let state = State { workers: Workers::new(settings), partitions: HashMap::new(), error: None };
    let member =
        Member { topic: topic.to_owned(), runtime: Handle::current(), state: Mutex::new(state) };
    let consumer: BaseConsumer<Member> = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("group.id", group)
        .set("auto.offset.reset", "earliest")
        // librdkafka commits the *stored* offsets periodically, and when it gives up a partition.
        // By default it stores an offset as soon as `poll` returns the record, which is too early.
        .set("enable.auto.offset.store", "false")
        .set("auto.commit.interval.ms", "1000")
        // With this strategy, a rebalance revokes all partitions, which `pre_rebalance` relies on.
        .set("partition.assignment.strategy", "range")
        // How long the partitions of a crashed member stay idle. Brokers accept no less by default.
        .set("session.timeout.ms", "6000")
        .set("heartbeat.interval.ms", "1000")
        // With the defaults, the client stays silent for up to a minute after a network has healed.
        .set("socket.timeout.ms", "10000")
        .set("socket.connection.setup.timeout.ms", "5000")
        .set("reconnect.backoff.max.ms", "1000")
        .create_with_context(member)?;
    consumer.subscribe(&[topic])?;

    task::spawn_blocking(move || {
        let result = consumer.context().run(&consumer);
        close(consumer);
        result
    })
    .await?
}

/// Commits and leaves the group. Dropping the consumer does both, but blocks for minutes if the
/// broker hangs, so that happens on a thread that the program does not wait for when it exits.
fn close(consumer: BaseConsumer<Member>) {
    let (sender, closed) = mpsc::sync_channel(1);
    thread::spawn(move || {
        drop(consumer);
        let _ = sender.send(());
    });
    let answer = closed.recv_timeout(CLOSE_TIMEOUT);
    if answer.is_err() {
        tracing::warn!("some records may be processed again: the broker does not answer");
    }
}

/// What the loop shares with librdkafka's callbacks.
struct Member {
    topic: String,
    runtime: Handle,
    /// Only one thread uses this. It is in a mutex because callbacks get `&self`, and it must not
    /// be locked during `poll`.
    state: Mutex<State>,
}

struct State {
    workers: Workers<Position>,
    partitions: HashMap<i32, Progress>,
    /// The first error, which stops the loop. It is kept here because a callback cannot return it.
    error: Option<anyhow::Error>,
}

#[derive(Clone, Copy)]
struct Position {
    partition: i32,
    offset: i64,
}

/// The records of one partition that this member has received.
#[derive(Default)]
struct Progress {
    unfinished: BTreeSet<i64>,
    /// The offset after the last record.
    end: i64,
}

impl Progress {
    fn receive(&mut self, offset: i64) {
        self.unfinished.insert(offset);
        self.end = offset + 1;
    }

    /// Marks a record as finished, and returns the offset before which all records are finished.
    fn finish(&mut self, offset: i64) -> i64 {
        self.unfinished.remove(&offset);
        self.unfinished.first().copied().unwrap_or(self.end)
    }
}

impl Member {
    fn run(&self, consumer: &BaseConsumer<Self>) -> anyhow::Result<()> {
        while self.state.lock().error.is_none() {
            let event = self.runtime.block_on(next_event(&mut self.state.lock().workers));
            match event {
                Event::Signal => break,
                Event::Finished(finished) => self.settle(consumer, finished),
                Event::FreeCapacity => self.poll(consumer),
            }
        }
        self.drain(consumer);
        self.state.lock().error.take().map_or(Ok(()), Err)
    }

    /// Queues the next record, if there is one. The callbacks below run inside this call.
    fn poll(&self, consumer: &BaseConsumer<Self>) {
        let polled = consumer.poll(POLL_TIMEOUT);
        let mut state = self.state.lock();
        match polled {
            Some(Ok(record)) => self.runtime.block_on(state.receive(&record)),
            Some(Err(error)) if !is_temporary(&error) => state.fail(error.into()),
            // The client has already logged a temporary error.
            Some(Err(_)) | None => {}
        }
    }

    /// Stores the offset that has become safe to commit. A record that failed stays unfinished.
    fn settle(&self, consumer: &BaseConsumer<Self>, record: Finished<Position>) {
        let mut state = self.state.lock();
        let Position { partition, offset } = record.receipt;
        if let Err(failure) = record.result {
            state.fail(anyhow!("offset {offset} of partition {partition} failed: {failure}"));
            return;
        }

        let progress = state.partitions.get_mut(&partition).expect("the record was received");
        let safe = Offset::Offset(progress.finish(offset));
        let mut offsets = TopicPartitionList::new();
        let added = offsets.add_partition_offset(&self.topic, partition, safe);
        let stored = added.and_then(|()| consumer.store_offsets(&offsets));
        if let Err(error) = stored.context("cannot store an offset") {
            state.fail(error);
        }
    }

    /// Blocks until the running commands have ended, and forgets all other records.
    fn drain(&self, consumer: &BaseConsumer<Self>) {
        self.state.lock().workers.forget_waiting();
        loop {
            // With `while let`, the state would still be locked during `settle`.
            let finished = self.runtime.block_on(self.state.lock().workers.next_running());
            let Some(finished) = finished else { break };
            self.settle(consumer, finished);
        }
        self.state.lock().partitions.clear();
    }
}

impl ClientContext for Member {}

impl ConsumerContext for Member {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if let Rebalance::Assign(partitions) = rebalance {
            tracing::info!("consuming {} partitions of {:?}", partitions.count(), self.topic);
        } else {
            // Otherwise the next owner could start on a key that is still running here.
            self.drain(consumer);
            tracing::info!("giving up the partitions");
        }
    }

    fn commit_callback(&self, result: KafkaResult<()>, _: &TopicPartitionList) {
        match result {
            Ok(()) | Err(KafkaError::ConsumerCommit(RDKafkaErrorCode::NoOffset)) => {}
            Err(error) => tracing::warn!("some records may be processed again: {error}"),
        }
    }
}

impl State {
    async fn receive(&mut self, record: &BorrowedMessage<'_>) {
        let position = Position { partition: record.partition(), offset: record.offset() };
        self.partitions.entry(position.partition).or_default().receive(position.offset);
        let body = record.payload().unwrap_or_default().to_vec();
        self.workers.push(record.key(), body, position).await;
    }

    fn fail(&mut self, error: anyhow::Error) {
        self.error.get_or_insert(error);
    }
}

enum Event {
    Signal,
    Finished(Finished<Position>),
    FreeCapacity,
}

/// Starts the records that are ready, and returns what to do next. It waits only while the queue is
/// full, which is the backpressure. librdkafka's own thread keeps sending heartbeats meanwhile.
async fn next_event(workers: &mut Workers<Position>) -> Event {
    let is_full = workers.is_full();
    select! {
        biased;
        () = shutdown::signal() => Event::Signal,
        finished = workers.next_finished() => Event::Finished(finished),
        () = future::ready(()), if !is_full => Event::FreeCapacity,
    }
}

/// Returns whether librdkafka recovers from this error without skipping a record. After others,
/// such as a batch that it cannot decompress, going on could commit past records that never ran.
fn is_temporary(error: &KafkaError) -> bool {
    use RDKafkaErrorCode::{AllBrokersDown, BrokerTransportFailure, OperationTimedOut, Resolve};
    matches!(
        error,
        KafkaError::MessageConsumption(
            AllBrokersDown | BrokerTransportFailure | OperationTimedOut | Resolve
        )
    )
}
