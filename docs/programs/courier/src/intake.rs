//! Accepts messages by adding them to the outbox.

use std::collections::HashMap;

use serde_json::json;
use tokio::time::sleep;

use crate::courier::{Courier, STORE_RETRY_DELAY, now};
use crate::message::{Message, Rejection};
use crate::store::{BatchInsert, batch_insert};

const INSERT_MESSAGES: BatchInsert = batch_insert!(
    "INSERT INTO courier_outbox (topic, idempotency_key, ordering_key, body)
    SELECT item.value ->> 'topic', item.value ->> 'idempotency_key', item.value ->> 'ordering_key',
        item.value ->> 'body'"
);

const INSERT_KEYS: &str = "
    INSERT INTO courier_keys (key_hash, message_id, used_at)
    SELECT value ->> 'key_hash', value ->> 'message_id', CAST(value ->> 'used_at' AS BIGINT)
    FROM ROWS WHERE true
    ON CONFLICT DO NOTHING";

/// Checks a message and stores it. Returns its ID once it is on disk.
pub(crate) async fn accept(courier: &Courier, message: Message) -> Result<String, Rejection> {
    check(courier, &message)?;
    let claimed = claim_keys(courier, &[&message]).await;
    let id = claimed.map_err(|_| Rejection::Unavailable)?.remove(0);
    let id = id.ok_or(Rejection::KeyConflict)?;
    insert(courier, &[message]).await.map_err(|_| Rejection::Unavailable)?;
    Ok(id)
}

/// Stores messages in order, and returns only once they are all on disk.
///
/// They are not checked here, because a broker cannot pass a rejection on to their sender. Instead
/// the router turns invalid ones into failed deliveries.
#[expect(clippy::disallowed_methods, reason = "nothing announces that the store is back")]
pub(crate) async fn accept_from_broker(courier: &Courier, messages: &[Message]) {
    while insert(courier, messages).await.is_err() {
        sleep(STORE_RETRY_DELAY).await;
    }
}

pub(crate) fn check(courier: &Courier, message: &Message) -> Result<(), Rejection> {
    message.validate()?;
    let mut receivers = courier.receivers.values();
    let is_wanted = receivers.any(|receiver| receiver.config.wants(&message.topic));
    if is_wanted { Ok(()) } else { Err(Rejection::NoReceiver) }
}

/// Returns the ID of each message, or `None` if its idempotency key belongs to a different body.
///
/// Checking first and then writing would be a race. So every caller writes, the primary key picks
/// the winner, and reading tells who that was.
pub(crate) async fn claim_keys(
    courier: &Courier,
    messages: &[&Message],
) -> anyhow::Result<Vec<Option<String>>> {
    let mut hashes = Vec::new();
    let mut ids = Vec::new();
    let mut rows = Vec::new();
    for message in messages {
        let hash = message.key_hash();
        let id = message.id();
        rows.push(json!({ "key_hash": hash, "message_id": id, "used_at": now() }));
        hashes.push(hash);
        ids.push(id);
    }
    courier.store.write_all(INSERT_KEYS, rows).await?;

    let source = "courier_keys WHERE key_hash IN (SELECT value FROM {elements})";
    let list = json!(hashes).to_string();
    let owners: Vec<(String, String)> =
        courier.store.read("key_hash, message_id", source, &[&list]).await?;
    let owners: HashMap<_, _> = owners.into_iter().collect();

    // A key that is missing has just expired, so there is no conflict.
    let unless_taken = |(id, hash): (String, String)| {
        owners.get(&hash).is_none_or(|owner| *owner == id).then_some(id)
    };
    Ok(ids.into_iter().zip(hashes).map(unless_taken).collect())
}

async fn insert(courier: &Courier, messages: &[Message]) -> anyhow::Result<()> {
    let mut batch = courier.store.batch(INSERT_MESSAGES);
    for message in messages {
        batch.push(json!(message)).await?;
    }
    batch.flush().await?;
    courier.metrics.counter("courier_messages_total", &[]).add(messages.len() as u64);
    courier.outbox_changed.notify_one();
    Ok(())
}
