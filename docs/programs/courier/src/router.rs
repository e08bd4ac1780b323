//! Turns each row of the outbox into one delivery per receiver, and starts those.
//!
//! The row is deleted last, and every step before that is idempotent. A crash therefore loses
//! nothing, and several processes can route the same row without creating duplicates.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde::Deserialize;
use serde_json::json;
use tokio::time::timeout;

use crate::courier::{Courier, Part, now};
use crate::deliveries::{self, NO_RECEIVER};
use crate::message::{MAX_BODY_BYTES, MAX_NAME_BYTES, Message};
use crate::store::{BatchInsert, Bytes, MAX_BATCH_BYTES, batch_insert};
use crate::{intake, worker};

/// How often to look for rows that other processes have inserted.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BATCH_ROWS: usize = 100;

const INSERT_DELIVERIES: BatchInsert = batch_insert!(
    "INSERT INTO courier_deliveries
        (message_id, receiver, time, topic, idempotency_key, ordering_key, body)
    SELECT item.value ->> 'message_id', item.value ->> 'receiver',
        CAST(item.value ->> 'time' AS BIGINT), item.value ->> 'topic',
        item.value ->> 'idempotency_key', item.value ->> 'ordering_key', item.value ->> 'body'"
);

const DELETE_ROWS: &str = "
    DELETE FROM courier_outbox WHERE number IN (SELECT CAST(value ->> 'number' AS BIGINT) FROM ROWS)";

/// A row of the outbox without its body.
#[derive(Deserialize)]
struct Candidate {
    number: i64,
    topic: Bytes,
    bytes: usize,
    /// The number of the oldest row with the same ordering key.
    first_with_key: Option<i64>,
}

#[derive(Deserialize)]
struct RawRow {
    number: i64,
    topic: Bytes,
    idempotency_key: Bytes,
    ordering_key: Option<Bytes>,
    body: Bytes,
}

struct Row {
    number: i64,
    message: Message,
}

pub(crate) async fn run(courier: Arc<Courier>) {
    let mut last_topic = String::new();
    while let Some(result) = courier.shutdown.run(route_next(&courier, &mut last_topic)).await {
        courier.set_status(Part::Outbox, &result);
        let has_backlog = result.unwrap_or(false);
        if !has_backlog {
            let changed = courier.shutdown.run(courier.outbox_changed.notified());
            let _ = timeout(POLL_INTERVAL, changed).await;
        }
    }
}

/// Routes the oldest rows, and returns whether there is a backlog.
///
/// If there is, it also routes some rows of the topics after `last_topic`. The topics thus take
/// turns, and a flood in one of them does not delay the others.
async fn route_next(courier: &Courier, last_topic: &mut String) -> anyhow::Result<bool> {
    let oldest = candidates(courier, "ORDER BY number", &[]).await?;
    let batch = first_batch(&oldest);
    route(courier, batch).await?;
    if batch.len() == oldest.len() && oldest.len() < BATCH_ROWS {
        return Ok(false);
    }

    let clause = "WHERE topic > $1 ORDER BY topic, number";
    let mut next = candidates(courier, clause, &[last_topic.as_str()]).await?;
    next.truncate(first_batch(&next).len());
    *last_topic = next.last().map(|row| row.topic.to_text()).unwrap_or_default();
    // A row must not overtake an older one with the same ordering key.
    next.retain(|row| row.first_with_key.is_none_or(|first| first == row.number));
    route(courier, &next).await?;
    Ok(true)
}

async fn candidates(
    courier: &Courier,
    clause: &str,
    parameters: &[&str],
) -> anyhow::Result<Vec<Candidate>> {
    let topic = courier.store.bytes("topic", MAX_NAME_BYTES);
    let columns = format!(
        "number, {topic}, octet_length(body),
        (SELECT min(number) FROM courier_outbox WHERE ordering_key = candidate.ordering_key)"
    );
    let source = format!("courier_outbox AS candidate {clause} LIMIT {BATCH_ROWS}");
    courier.store.read(&columns, &source, parameters).await
}

/// Returns as many rows as fit into a batch, but at least one.
fn first_batch(rows: &[Candidate]) -> &[Candidate] {
    let mut bytes = 0;
    for (index, row) in rows.iter().enumerate() {
        bytes += row.bytes;
        if bytes >= MAX_BATCH_BYTES {
            return &rows[..=index];
        }
    }
    rows
}

async fn route(courier: &Courier, candidates: &[Candidate]) -> anyhow::Result<()> {
    if candidates.is_empty() {
        return Ok(());
    }
    let rows = read_rows(courier, candidates).await?;
    let ids = create_deliveries(courier, &rows).await?;

    let startable = deliveries::startable(&courier.store, &ids).await?;
    try_join_all(startable.iter().map(|delivery| worker::start(courier, delivery))).await?;

    let numbers = rows.iter().map(|row| json!({ "number": row.number })).collect();
    courier.store.write_all(DELETE_ROWS, numbers).await
}

async fn read_rows(courier: &Courier, candidates: &[Candidate]) -> anyhow::Result<Vec<Row>> {
    // A value that is too large is cut off, but stays long enough to be rejected.
    let store = &courier.store;
    let names = ["topic", "idempotency_key", "ordering_key"];
    let names = names.map(|name| store.bytes(name, MAX_NAME_BYTES + 1)).join(", ");
    let columns = format!("number, {names}, {}", store.bytes("body", MAX_BODY_BYTES + 1));
    let source = "courier_outbox WHERE number IN (SELECT CAST(value AS BIGINT) FROM {elements})
        ORDER BY number";
    let numbers: Vec<i64> = candidates.iter().map(|row| row.number).collect();
    let rows: Vec<RawRow> = store.read(&columns, source, &[&json!(numbers).to_string()]).await?;

    let convert = |row: RawRow| {
        let message = Message::from_untrusted(
            &row.topic.to_text(),
            &row.idempotency_key.to_text(),
            row.ordering_key.as_ref().map(Bytes::to_text).as_deref(),
            &row.body.0,
        );
        Row { number: row.number, message }
    };
    Ok(rows.into_iter().map(convert).collect())
}

/// Returns the IDs of the messages. A message that must be rejected gets a delivery to
/// [`NO_RECEIVER`], whose attempt fails with the reason.
async fn create_deliveries(courier: &Courier, rows: &[Row]) -> anyhow::Result<Vec<String>> {
    let (valid, mut rejected): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| intake::check(courier, &row.message).is_ok());
    let messages: Vec<&Message> = valid.iter().map(|row| &row.message).collect();
    let claimed = intake::claim_keys(courier, &messages).await?;

    let mut ids = Vec::new();
    let mut batch = courier.store.batch(INSERT_DELIVERIES);
    for (row, id) in valid.into_iter().zip(claimed) {
        let Some(id) = id else {
            rejected.push(row);
            continue;
        };
        for (name, receiver) in &courier.receivers {
            if receiver.config.wants(&row.message.topic) {
                batch.push(delivery_row(&id, name, &row.message)).await?;
            }
        }
        ids.push(id);
    }
    for row in rejected {
        let id = format!("rejected_{}", row.number);
        batch.push(delivery_row(&id, NO_RECEIVER, &row.message)).await?;
        ids.push(id);
    }
    batch.flush().await?;
    Ok(ids)
}

fn delivery_row(id: &str, receiver: &str, message: &Message) -> serde_json::Value {
    let mut row = json!(message);
    row["message_id"] = json!(id);
    row["receiver"] = json!(receiver);
    row["time"] = json!(now());
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_limited_in_bytes_but_never_empty() {
        let batch_size = |bytes| {
            let row = |number| Candidate {
                number,
                topic: Bytes(Vec::new()),
                bytes,
                first_with_key: None,
            };
            first_batch(&(0..100).map(row).collect::<Vec<_>>()).len()
        };
        assert_eq!([10, 250_000, 50_000_000].map(batch_size), [100, 4, 1]);
    }
}
