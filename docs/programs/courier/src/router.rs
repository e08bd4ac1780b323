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

// In these statements, `ROWS` and `item` hold the rows that are passed to the store, as JSON.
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
    body_bytes: usize,
    /// The number of the oldest row with the same ordering key.
    first_with_key: Option<i64>,
}

/// A row as it is stored. Other applications write to the outbox, so it may not be valid text.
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

/// The deliveries that one row needs: one for each of the `receivers`.
struct Plan<'a> {
    id: String,
    message: &'a Message,
    receivers: Vec<&'a str>,
}

/// Routes rows as they arrive, until shutdown.
pub(crate) async fn run(courier: Arc<Courier>) {
    let mut last_topic = String::new();
    while let Some(result) = courier.shutdown.run(route_next(&courier, &mut last_topic)).await {
        courier.set_status(Part::Outbox, &result);
        let has_backlog = matches!(result, Ok(true));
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

    route_next_topics(courier, last_topic).await?;
    Ok(true)
}

/// Routes a batch of rows whose topics sort after `last_topic`, and advances `last_topic`.
async fn route_next_topics(courier: &Courier, last_topic: &mut String) -> anyhow::Result<()> {
    let clauses = "WHERE topic > $1 ORDER BY topic, number";
    let mut next = candidates(courier, clauses, &[last_topic.as_str()]).await?;
    next.truncate(first_batch(&next).len());
    *last_topic = match next.last() {
        Some(row) => row.topic.to_text(),
        // The empty string sorts first, so the next call starts over.
        None => String::new(),
    };

    // A row must not overtake an older one with the same ordering key.
    next.retain(|row| row.first_with_key.is_none_or(|first| first == row.number));
    route(courier, &next).await
}

/// Lists up to one batch of rows, which the SQL `clauses` select and order.
async fn candidates(
    courier: &Courier,
    clauses: &str,
    parameters: &[&str],
) -> anyhow::Result<Vec<Candidate>> {
    let topic = courier.store.bytes("topic", MAX_NAME_BYTES);
    let columns = format!(
        "number, {topic}, octet_length(body),
        (SELECT min(number) FROM courier_outbox WHERE ordering_key = candidate.ordering_key)"
    );
    let clauses = format!("{clauses} LIMIT {BATCH_ROWS}");
    courier.store.read(&columns, "courier_outbox AS candidate", &clauses, parameters).await
}

/// Returns as many rows as fit into a batch, but at least one.
fn first_batch(rows: &[Candidate]) -> &[Candidate] {
    let mut bytes = 0;
    for (index, row) in rows.iter().enumerate() {
        bytes += row.body_bytes;
        if bytes >= MAX_BATCH_BYTES {
            return &rows[..=index];
        }
    }
    rows
}

/// Creates and starts the deliveries of these rows, and then deletes the rows.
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
    // The store replaces `{elements}` with a table of the elements of the JSON array.
    let clauses = "WHERE number IN (SELECT CAST(value AS BIGINT) FROM {elements}) ORDER BY number";
    let numbers: Vec<i64> = candidates.iter().map(|row| row.number).collect();
    let rows: Vec<RawRow> =
        store.read(&columns, "courier_outbox", clauses, &[&json!(numbers).to_string()]).await?;

    let convert = |row: RawRow| {
        let Bytes(body) = &row.body;
        let message = Message::from_untrusted(
            &row.topic.to_text(),
            &row.idempotency_key.to_text(),
            row.ordering_key.as_ref().map(Bytes::to_text).as_deref(),
            body,
        );
        Row { number: row.number, message }
    };
    Ok(rows.into_iter().map(convert).collect())
}

/// Inserts the deliveries of these rows, and returns the IDs of their messages.
async fn create_deliveries(courier: &Courier, rows: &[Row]) -> anyhow::Result<Vec<String>> {
    let plans = plan_deliveries(courier, rows).await?;

    let mut batch = courier.store.batch(INSERT_DELIVERIES);
    for plan in &plans {
        for receiver in &plan.receivers {
            batch.push(delivery_row(&plan.id, receiver, plan.message)).await?;
        }
    }
    batch.flush().await?;
    Ok(plans.into_iter().map(|plan| plan.id).collect())
}

/// Accepts each row that is valid and wins its idempotency key, and rejects the others.
async fn plan_deliveries<'a>(
    courier: &'a Courier,
    rows: &'a [Row],
) -> anyhow::Result<Vec<Plan<'a>>> {
    let (valid, mut rejected): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| intake::check(courier, &row.message).is_ok());
    let messages: Vec<&Message> = valid.iter().map(|row| &row.message).collect();
    let claims = intake::claim_keys(courier, &messages).await?;

    let mut plans = Vec::new();
    for (row, claim) in valid.into_iter().zip(claims) {
        match claim {
            Ok(id) => plans.push(Plan::accepted(courier, id, &row.message)),
            Err(_) => rejected.push(row),
        }
    }
    plans.extend(rejected.into_iter().map(Plan::rejected));
    Ok(plans)
}

impl<'a> Plan<'a> {
    /// Plans a delivery to each receiver that wants the message's topic.
    fn accepted(courier: &'a Courier, id: String, message: &'a Message) -> Self {
        let configs = courier.receivers.values().map(|receiver| &receiver.config);
        let interested = configs.filter(|config| config.wants(&message.topic));
        let receivers = interested.map(|config| config.name.as_str()).collect();
        Self { id, message, receivers }
    }

    /// Plans a delivery to [`NO_RECEIVER`], which will fail with the reason for the rejection.
    fn rejected(row: &'a Row) -> Self {
        let id = format!("rejected_{}", row.number);
        Self { id, message: &row.message, receivers: vec![NO_RECEIVER] }
    }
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

    /// Returns how many of `BATCH_ROWS` rows fit into a batch if each has a body of `body_bytes`.
    fn batch_length(body_bytes: usize) -> usize {
        let row =
            |_| Candidate { number: 0, topic: Bytes(Vec::new()), body_bytes, first_with_key: None };
        let rows: Vec<Candidate> = (0..BATCH_ROWS).map(row).collect();
        first_batch(&rows).len()
    }

    #[test]
    fn a_batch_is_limited_in_bytes_but_never_empty() {
        assert_eq!(batch_length(10), BATCH_ROWS);
        assert_eq!(batch_length(MAX_BATCH_BYTES / 4), 4);
        assert_eq!(batch_length(50 * MAX_BATCH_BYTES), 1);
    }
}
