//! Accepts messages by adding them to the outbox.
//!
//! The outbox is a table, from which the router later creates the deliveries. In the statements
//! below, `ROWS` and `item` hold the rows that are passed to the store, as JSON.

use std::collections::HashMap;

use serde::Serialize;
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

/// Records each idempotency key that is not in use yet.
///
/// Without `WHERE true`, SQLite would parse the `ON` as part of a join.
const INSERT_KEYS: &str = "
    INSERT INTO courier_keys (key_hash, message_id, used_at)
    SELECT value ->> 'key_hash', value ->> 'message_id', CAST(value ->> 'used_at' AS BIGINT)
    FROM ROWS WHERE true
    ON CONFLICT DO NOTHING";

/// A row of `courier_keys`, with which a message claims its idempotency key.
#[derive(Serialize)]
struct Claim {
    key_hash: String,
    message_id: String,
    used_at: i64,
}

/// Checks a message and stores it. Returns its ID once it is on disk.
pub(crate) async fn accept(courier: &Courier, message: Message) -> Result<String, Rejection> {
    check(courier, &message)?;
    let mut ids = claim_keys(courier, &[&message]).await.map_err(|_| Rejection::Unavailable)?;
    let id = ids.remove(0)?;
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

/// Checks that a message is valid, and that some receiver wants its topic.
pub(crate) fn check(courier: &Courier, message: &Message) -> Result<(), Rejection> {
    message.validate()?;
    let mut receivers = courier.receivers.values();
    let is_wanted = receivers.any(|receiver| receiver.config.wants(&message.topic));
    if is_wanted { Ok(()) } else { Err(Rejection::NoReceiver) }
}

/// Returns the ID of each message, or [`Rejection::KeyConflict`] if a different body has its key.
///
/// Checking first and then writing would be a race. So every caller writes, the primary key picks
/// the winner, and the callers then read which message has won.
pub(crate) async fn claim_keys(
    courier: &Courier,
    messages: &[&Message],
) -> anyhow::Result<Vec<Result<String, Rejection>>> {
    let claims: Vec<Claim> = messages.iter().copied().map(Claim::new).collect();
    let rows = claims.iter().map(|claim| json!(claim)).collect();
    courier.store.write_all(INSERT_KEYS, rows).await?;

    let winners = read_winners(courier, &claims).await?;
    let outcome = |claim: Claim| match winners.get(&claim.key_hash) {
        Some(winner) if *winner != claim.message_id => Err(Rejection::KeyConflict),
        // A key that is missing has just expired, so there is no conflict.
        _ => Ok(claim.message_id),
    };
    Ok(claims.into_iter().map(outcome).collect())
}

impl Claim {
    fn new(message: &Message) -> Self {
        Self { key_hash: message.key_hash(), message_id: message.id(), used_at: now() }
    }
}

/// Returns the ID of the message that has won each of the claimed keys, by the key's hash.
async fn read_winners(
    courier: &Courier,
    claims: &[Claim],
) -> anyhow::Result<HashMap<String, String>> {
    let hashes: Vec<&str> = claims.iter().map(|claim| claim.key_hash.as_str()).collect();
    let json_array = json!(hashes).to_string();
    // The store replaces `{elements}` with a table of the elements of the JSON array.
    let clauses = "WHERE key_hash IN (SELECT value FROM {elements})";
    let rows: Vec<(String, String)> =
        courier.store.read("key_hash, message_id", "courier_keys", clauses, &[&json_array]).await?;
    Ok(rows.into_iter().collect())
}

/// Appends messages to the outbox, and wakes the router.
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
