//! Consuming a queue of the RabbitMQ server at `AMQP_URL`.

use std::env;

use lapin::options::{BasicPublishOptions, QueueDeclareOptions, QueueDeleteOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties};

use crate::harness::{Hook, Program, Store};

struct Queue {
    name: String,
    /// The line for courier's configuration.
    setting: String,
    channel: Channel,
    _connection: Connection,
}

impl Queue {
    async fn create() -> Option<Self> {
        let Ok(url) = env::var("AMQP_URL") else {
            eprintln!("AMQP_URL is not set, so RabbitMQ is not tested");
            return None;
        };
        let connection = Connection::connect(&url, ConnectionProperties::default()).await.unwrap();
        let channel = connection.create_channel().await.unwrap();
        let name = format!("courier-{:x}", fastrand::u64(..));
        let durable = QueueDeclareOptions::durable();
        channel.queue_declare(name.as_str().into(), durable, FieldTable::default()).await.unwrap();
        let setting = format!("rabbit = {{ url = '{url}', queue = '{name}' }}\n");
        Some(Self { name, setting, channel, _connection: connection })
    }

    async fn publish(&self, body: &[u8]) {
        let mut headers = FieldTable::default();
        headers.insert("ordering-key".into(), AMQPValue::LongString("Anna".into()));
        let properties = BasicProperties::default().with_headers(headers);
        let options = BasicPublishOptions::default();
        let name = self.name.as_str().into();
        self.channel.basic_publish("".into(), name, options, body, properties).await.unwrap();
    }

    /// Returns the number of messages that were left.
    async fn delete(self) -> u32 {
        let options = QueueDeleteOptions::default();
        self.channel.queue_delete(self.name.as_str().into(), options).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_arrive_in_order_and_leave_the_queue() {
    let Some(queue) = Queue::create().await else { return };
    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let mut program = Program::start(&store, &(queue.setting.clone() + &hook.receiver("shop", "")));
    let bodies: Vec<_> = (0..50).map(|number| number.to_string()).collect();
    for body in &bodies {
        queue.publish(body.as_bytes()).await;
    }
    assert_eq!(hook.distinct(50).await, bodies);

    // Closing the connection would return unacknowledged messages to the queue.
    program.process.signal("TERM");
    assert!(program.process.exit_status().success());
    assert_eq!(queue.delete().await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_that_cannot_be_delivered_are_kept_as_failed() {
    let Some(queue) = Queue::create().await else { return };
    let store = Store::sqlite();
    let program = Program::start(&store, &queue.setting);
    for body in [&b"unwanted?"[..], b"\"caf\xe9\"", b"7"] {
        queue.publish(body).await;
    }

    let page = program.api.wait_for("", "3 messages failed").await;
    for text in ["not JSON", "unwanted?", "base64:ImNhZuki", "no receiver wants"] {
        assert!(page.contains(text), "{text:?} is not in {page}");
    }
    drop(program);
    queue.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_broker_is_reported_without_its_password() {
    let store = Store::sqlite();
    let program =
        Program::start(&store, "rabbit = { url = 'amqp://me:hunter2@127.0.0.1:1', queue = 'a' }");
    let page = program.api.wait_for("", "Cannot consume from RabbitMQ").await;
    assert!(!(page + &program.log()).contains("hunter2"));
}
