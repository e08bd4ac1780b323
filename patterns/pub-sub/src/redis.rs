//! Publish/subscribe between processes, through Redis.
//!
//! All messages go through one Redis channel. Each process has a task that listens to it and
//! forwards the messages to a local [`lock::PubSub`], which does the matching by topic.
//!
//! Redis does not keep messages for a listener that is disconnected. To detect the loss, every
//! message gets a sequence number from a counter in Redis, and the listener looks for gaps.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use futures_util::StreamExt as _;
use parking_lot::Mutex;
use redis::aio::{self, ConnectionManager, ConnectionManagerConfig};
use redis::{Client, RedisError, Script};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::lock;
use super::topic::{InvalidPattern, Message};

/// How long Redis may take to respond, and how long the listener stays idle before it pings.
const TIMEOUT: Duration = Duration::from_secs(2);
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// Publishes `SEQUENCE PAYLOAD`. Scripts are atomic, so messages go out in sequence order.
const PUBLISH_SCRIPT: &str = "
    local number = redis.call('INCR', KEYS[1])
    redis.call('PUBLISH', KEYS[1], string.format('%.0f ', number) .. ARGV[1])
    return number";

/// Delivers messages to the subscribers of their topic, in all processes that open the same name.
///
/// Clones share the same connections. Dropping the last clone ends this process's subscriptions.
#[derive(Debug)]
pub struct PubSub<T> {
    shared: Arc<Shared<T>>,
}

/// Receives the messages that match a pattern. Dropping it unsubscribes.
#[derive(Debug)]
pub struct Subscriber<T> {
    deliveries: lock::Subscriber<Delivery<T>>,
    /// How many of the process's lost messages were already reported, or predate this subscriber.
    total_lost: u64,
}

#[derive(Debug)]
struct Shared<T> {
    client: Client,
    connection: Mutex<ConnectionManager>,
    script: Script,
    name: String,
    local: lock::PubSub<Delivery<T>>,
    /// The number of messages that never reached this process.
    total_lost: Arc<AtomicU64>,
    /// Dropping the set aborts the listener task.
    _listener: JoinSet<()>,
}

#[derive(Debug)]
struct Delivery<T> {
    /// The value of `Shared::total_lost` when this message arrived.
    total_lost: u64,
    message: Arc<Message<T>>,
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> PubSub<T> {
    /// Connects to Redis at a URL such as `redis://:password@host`.
    ///
    /// `name` is used for the Redis channel and for the key of its counter. Subscribers can fall
    /// `capacity` matching messages behind. Messages that do not deserialize as `T` are ignored.
    ///
    /// # Errors
    ///
    /// If the URL is invalid or Redis cannot be reached.
    ///
    /// # Panics
    ///
    /// If `capacity` is 0, because no message would ever be delivered.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future closes its connections.
    pub async fn open(url: &str, name: &str, capacity: usize) -> Result<Self, RedisError> {
        let local = lock::PubSub::new(capacity);
        let total_lost = Arc::new(AtomicU64::new(0));

        let client = Client::open(url)?;
        let mut connection = client.get_connection_manager_with_config(config()).await?;
        let subscription = subscribe(&client, name).await?;

        // Publishing an empty message yields the sequence number at which this process starts.
        let script = Script::new(PUBLISH_SCRIPT);
        let last_sequence = script.key(name).arg("").invoke_async(&mut connection).await?;

        let listener = Listener {
            client: client.clone(),
            name: name.to_owned(),
            local: local.clone(),
            total_lost: Arc::clone(&total_lost),
            last_sequence,
            reconnected: false,
        };
        let mut task = JoinSet::new();
        task.spawn(listener.run(subscription));

        let shared = Shared {
            client,
            connection: Mutex::new(connection),
            script,
            name: name.to_owned(),
            local,
            total_lost,
            _listener: task,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Subscribes to one topic, to all topics with a prefix (`orders/*`), or to all topics (`*`).
    ///
    /// # Errors
    ///
    /// If the pattern has a `*` anywhere else.
    pub fn subscribe(&self, pattern: &str) -> Result<Subscriber<T>, InvalidPattern> {
        // Read first, so that a loss right after subscribing is reported.
        let total_lost = self.shared.total_lost.load(SeqCst);
        let deliveries = self.shared.local.subscribe(pattern)?;
        Ok(Subscriber { deliveries, total_lost })
    }

    /// Sends a message to the subscribers of `topic`. It waits for Redis, but not for them.
    ///
    /// # Errors
    ///
    /// If Redis fails or does not respond in time. The message may have been published anyway.
    ///
    /// # Panics
    ///
    /// If `body` cannot be serialized as JSON.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the message may or may not be published.
    pub async fn publish(&self, topic: &str, body: T) -> Result<(), RedisError> {
        let shared = &*self.shared;
        let payload = json!([topic, body]).to_string();
        let mut connection = shared.connection.lock().clone();
        let mut invocation = shared.script.key(&shared.name);
        let result = invocation.arg(payload).invoke_async(&mut connection).await;

        if result.as_ref().is_err_and(RedisError::is_timeout) {
            // A connection that has stalled may never recover, so the next call gets a new one.
            let fresh = ConnectionManager::new_lazy_with_config(shared.client.clone(), config())?;
            *shared.connection.lock() = fresh;
        }
        result
    }
}

// Deriving `Clone` would require `T: Clone`.
impl<T> Clone for PubSub<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<T> Subscriber<T> {
    /// Waits for the next matching message and returns `(missed, message)`.
    ///
    /// `missed` counts the matching messages that were skipped because the subscriber was too slow,
    /// plus the messages of any topic that were lost while this process was disconnected. Returns
    /// `None` once this process's last `PubSub` has been dropped and no message is left.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future loses no message.
    pub async fn recv(&mut self) -> Option<(u64, Arc<Message<T>>)> {
        let (skipped, received) = self.deliveries.recv().await?;
        let delivery = &received.body;

        let lost = delivery.total_lost - self.total_lost;
        self.total_lost = delivery.total_lost;
        Some((skipped + lost, Arc::clone(&delivery.message)))
    }
}

/// The task that forwards messages from Redis to this process's subscribers.
struct Listener<T> {
    client: Client,
    name: String,
    local: lock::PubSub<Delivery<T>>,
    total_lost: Arc<AtomicU64>,
    last_sequence: u64,
    /// Whether the connection was replaced since the last message.
    reconnected: bool,
}

impl<T: DeserializeOwned> Listener<T> {
    async fn run(mut self, mut subscription: aio::PubSub) {
        loop {
            self.listen(subscription).await;
            subscription = self.reconnect().await;
            self.reconnected = true;
        }
    }

    /// Forwards messages until the connection is closed or stops responding.
    async fn listen(&mut self, subscription: aio::PubSub) {
        let (mut commands, mut messages) = subscription.split();
        loop {
            match timeout(TIMEOUT, messages.next()).await {
                Ok(Some(message)) => {
                    let text: String = message.get_payload().unwrap_or_default();
                    self.forward(&text);
                }
                Ok(None) => return,
                Err(_idle) => {
                    // Only a ping can tell a quiet channel from a dead connection.
                    let pong = timeout(TIMEOUT, commands.ping::<String>()).await;
                    if !matches!(pong, Ok(Ok(_))) {
                        return;
                    }
                }
            }
        }
    }

    fn forward(&mut self, text: &str) {
        let Some((sequence, payload)) = text.split_once(' ') else { return };
        let Ok(sequence) = sequence.parse::<u64>() else { return };

        let lost = match sequence.checked_sub(self.last_sequence + 1) {
            // If Redis was restored from an older copy, the numbers can line up by coincidence.
            Some(gap) if self.reconnected => gap.max(1),
            Some(gap) => gap,
            // The counter went backwards, so Redis has lost its data and started over.
            None if self.reconnected => sequence,
            // The message was published before `open` returned.
            None => return,
        };
        let total_lost = self.total_lost.fetch_add(lost, SeqCst) + lost;
        self.last_sequence = sequence;
        self.reconnected = false;

        // This also skips the empty message that each process publishes in `open`.
        let Ok((topic, body)) = serde_json::from_str::<(String, T)>(payload) else { return };
        let message = Arc::new(Message { topic: topic.clone(), body });
        self.local.publish(&topic, Delivery { total_lost, message });
    }

    async fn reconnect(&self) -> aio::PubSub {
        loop {
            sleep(RECONNECT_DELAY).await;

            let attempt = timeout(TIMEOUT, subscribe(&self.client, &self.name)).await;
            if let Ok(Ok(subscription)) = attempt {
                return subscription;
            }
        }
    }
}

async fn subscribe(client: &Client, name: &str) -> Result<aio::PubSub, RedisError> {
    let mut subscription = client.get_async_pubsub().await?;
    subscription.subscribe(name).await?;
    Ok(subscription)
}

fn config() -> ConnectionManagerConfig {
    ConnectionManagerConfig::new()
        .set_number_of_retries(0)
        .set_connection_timeout(Some(TIMEOUT))
        .set_response_timeout(Some(TIMEOUT))
}
