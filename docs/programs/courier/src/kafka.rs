//! Consumes a Kafka topic as a member of a consumer group.
//!
//! Committing an offset declares that all earlier records of its partition are done. If workers
//! committed their own records, a fast one would hide a slow one's record from the next consumer.
//! So there is only one loop here: it polls, stores the whole batch, and then commits. The
//! parallelism comes afterwards, because each partition is an ordering key of its own.
//!
//! Partitions are only reassigned during a poll, when everything before it is stored. Records
//! whose commit was lost are read again, and their idempotency keys discard the duplicates.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use krafka::Kafka;
use krafka::consumer::{AutoOffsetReset, Consumer, ConsumerRecord, IsolationLevel};
use tokio::time::timeout;

use crate::config::KafkaConfig;
use crate::courier::{Courier, Part};
use crate::intake;
use crate::message::Message;

const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the partitions of a crashed process stay unread.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// `check_topic` only contacts the broker once the cached answer is this old.
const METADATA_MAX_AGE: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);

/// Consumes the topic until shutdown, and reconnects after an error.
pub(crate) async fn run(courier: Arc<Courier>, config: KafkaConfig) {
    while !courier.shutdown.is_stopping() {
        let result = join_and_consume(&courier, &config).await;
        let result = result.map_err(|error| anyhow!("{}: {error}", config.brokers()));
        courier.set_status(Part::Kafka, &result);
        courier.pause(RECONNECT_DELAY).await;
    }
}

async fn join_and_consume(courier: &Courier, config: &KafkaConfig) -> Result<()> {
    let Some(consumer) = courier.shutdown.run(connect(config)).await else { return Ok(()) };
    let consumer = consumer?;
    let result = courier.shutdown.run(consume(courier, &consumer, &config.topic)).await;
    // This commits nothing. It leaves the group, so that the others take over at once.
    let _ = timeout(CLOSE_TIMEOUT, consumer.close()).await;
    result.unwrap_or(Ok(()))
}

async fn connect(config: &KafkaConfig) -> Result<Consumer> {
    let client = Kafka::builder(config.brokers()).client_id("courier");
    let kafka = client.metadata_max_age(METADATA_MAX_AGE).connect().await?;
    let builder = kafka
        .consumer(&config.group)
        // Automatic commits would include records that were polled but are not stored yet.
        .enable_auto_commit(false)
        .auto_offset_reset(AutoOffsetReset::Earliest)
        .isolation_level(IsolationLevel::ReadCommitted)
        .session_timeout(SESSION_TIMEOUT)
        .heartbeat_interval(HEARTBEAT_INTERVAL)
        .metrics_push(false);
    Ok(builder.build().await?)
}

async fn consume(courier: &Courier, consumer: &Consumer, topic: &str) -> Result<()> {
    consumer.subscribe([topic]).await?;
    loop {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        if records.is_empty() {
            // A poll hides connection errors, so silence may also mean that the broker is gone.
            check_topic(consumer, topic).await?;
            courier.set_status(Part::Kafka, &Ok(()));
            continue;
        }

        let messages: Vec<_> = records.iter().map(message).collect();
        intake::accept_from_broker(courier, &messages).await;
        // A commit fails during a rebalance. The next poll completes that, so the loop goes on.
        let committed = consumer.commit().await;
        courier.set_status(Part::Kafka, &committed.map_err(Into::into));
    }
}

async fn check_topic(consumer: &Consumer, topic: &str) -> Result<()> {
    let metadata = timeout(REQUEST_TIMEOUT, consumer.fetch_metadata(Some(topic))).await;
    let metadata = metadata.context("the broker does not respond")??;
    ensure!(!metadata.topics.is_empty(), "the topic {topic} does not exist");
    Ok(())
}

fn message(record: &ConsumerRecord) -> Message {
    let partition = format!("{}/{}", record.topic, record.partition);
    // Offsets start again at zero if the topic is recreated, but the timestamps differ.
    let idempotency_key = format!("{}/{}/{}", record.partition, record.offset, record.timestamp);
    // A record without a value (a tombstone) becomes JSON's `null`.
    let body = record.value.as_deref().unwrap_or(b"null");
    Message::from_untrusted(&record.topic, &idempotency_key, Some(&partition), body)
}
