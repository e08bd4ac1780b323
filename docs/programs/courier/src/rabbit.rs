//! Consumes a RabbitMQ queue. A message is acknowledged only once it is on disk.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::StreamExt as _;
use lapin::message::Delivery;
use lapin::options::{BasicAckOptions, BasicConsumeOptions, BasicQosOptions, QueueDeclareOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{Channel, Connection, ConnectionProperties, Consumer};
use tokio::time::timeout;

use crate::config::RabbitConfig;
use crate::courier::{Courier, Part};
use crate::intake;
use crate::message::{Message, random_key};

/// The number of messages that the broker sends before it needs an acknowledgement.
const PREFETCH: u16 = 500;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);

const ORDERING_KEY_HEADER: &str = "ordering-key";
/// The former name of [`ORDERING_KEY_HEADER`], which older publishers may still send.
const LEGACY_ORDERING_KEY_HEADER: &str = "courier-line";

/// Consumes the queue until shutdown. After an error, it reports the problem and reconnects.
pub(crate) async fn run(courier: Arc<Courier>, config: RabbitConfig) {
    while let Some(result) = courier.shutdown.run(consume(&courier, &config)).await {
        courier.set_status(Part::Rabbit, &result);
        courier.pause(RECONNECT_DELAY).await;
    }
}

/// Runs until the connection is lost. The broker then redelivers what was not acknowledged.
async fn consume(courier: &Courier, config: &RabbitConfig) -> anyhow::Result<()> {
    let connect = Connection::connect(&config.url, ConnectionProperties::default());
    let connection = timeout(CONNECT_TIMEOUT, connect).await??;
    let channel = connection.create_channel().await?;

    let queue = config.queue.as_str();
    let consumer = subscribe(&channel, queue).await?;
    courier.set_status(Part::Rabbit, &Ok(()));

    let mut chunks = consumer.ready_chunks(PREFETCH.into());
    loop {
        let chunk = chunks.next().await.context("the broker cancelled the consumer")?;
        let deliveries = chunk.into_iter().collect::<lapin::Result<Vec<_>>>()?;
        let messages: Vec<_> = deliveries.iter().map(|delivery| message(delivery, queue)).collect();
        intake::accept_from_broker(courier, &messages).await;
        for delivery in deliveries {
            delivery.ack(BasicAckOptions::default()).await?;
        }
    }
}

/// Declares the queue as durable, which creates it if it is missing, and starts to consume it.
async fn subscribe(channel: &Channel, queue: &str) -> lapin::Result<Consumer> {
    channel.basic_qos(PREFETCH, BasicQosOptions::default()).await?;

    let durable = QueueDeclareOptions::durable();
    channel.queue_declare(queue.into(), durable, FieldTable::default()).await?;

    // An empty consumer tag lets the broker choose one.
    let consumer_tag = "";
    let options = BasicConsumeOptions::default();
    channel.basic_consume(queue.into(), consumer_tag.into(), options, FieldTable::default()).await
}

/// Converts a delivery into a message, whose topic is the routing key or else the queue's name.
///
/// The message ID becomes the idempotency key. A message without an ID gets a random key, so it is
/// not deduplicated: if the broker delivers it again, the receivers get it twice.
fn message(delivery: &Delivery, queue: &str) -> Message {
    let routing_key = delivery.routing_key.as_str();
    let topic = if routing_key.is_empty() { queue } else { routing_key };
    let idempotency_key = match delivery.properties.message_id() {
        Some(id) if !id.as_str().is_empty() => id.to_string(),
        _ => random_key(),
    };

    let headers = delivery.properties.headers().as_ref();
    let header = |name: &str| headers?.inner().get(name);
    let ordering_header = header(ORDERING_KEY_HEADER).or(header(LEGACY_ORDERING_KEY_HEADER));
    let ordering_key = ordering_header.map(header_text);

    Message::from_untrusted(topic, &idempotency_key, ordering_key.as_deref(), &delivery.data)
}

/// Converts the value of a header into text.
///
/// Client libraries choose different AMQP types for the same string or integer. The text leaves
/// out the type for those, so that equal values become the same ordering key.
fn header_text(value: &AMQPValue) -> String {
    match value {
        AMQPValue::ShortString(text) => text.to_string(),
        AMQPValue::LongString(text) => text.to_string(),
        AMQPValue::ShortShortInt(number) => number.to_string(),
        AMQPValue::ShortShortUInt(number) => number.to_string(),
        AMQPValue::ShortInt(number) => number.to_string(),
        AMQPValue::ShortUInt(number) => number.to_string(),
        AMQPValue::LongInt(number) => number.to_string(),
        AMQPValue::LongUInt(number) => number.to_string(),
        AMQPValue::LongLongInt(number) => number.to_string(),
        other => format!("{other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ordering_key_does_not_depend_on_its_amqp_type() {
        let sevens = [
            AMQPValue::ShortShortUInt(7),
            AMQPValue::ShortInt(7),
            AMQPValue::LongInt(7),
            AMQPValue::LongLongInt(7),
            AMQPValue::LongString("7".into()),
        ];
        for value in &sevens {
            assert_eq!(header_text(value), "7", "{value:?}");
        }
    }
}
