//! The table of deliveries, which has one row for each message and receiver.
//!
//! Reads select columns in the order of the fields of the type that they return. Concurrent writes
//! are combined: `ROWS` in a statement is a table of their arguments, in the JSON column `value`.
//! The store replaces `{array}` and `{elements}` with the JSON functions of SQLite or PostgreSQL.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::courier::now;
use crate::message::Message;
use crate::store::Store;

/// The receiver of a message that was in the outbox but had to be rejected.
pub(crate) const NO_RECEIVER: &str = "";

/// The number of characters of a body that a [`Preview`] contains.
const PREVIEW_LENGTH: usize = 1_000;

/// The fields of [`Delivery`], in order.
const COLUMNS: &str = "number, message_id, receiver, state, attempts, earlier_attempts, time, log, topic, ordering_key";

/// Comparing `attempts` makes this idempotent, and lets only one of two racing workers succeed.
const RECORD_ATTEMPT: &str = "
    UPDATE courier_deliveries
    SET state = value ->> 'state', time = CAST(value ->> 'time' AS BIGINT), attempts = attempts + 1,
        earlier_attempts = CAST(value ->> 'earlier_attempts' AS BIGINT),
        log = log || (value ->> 'log')
    FROM ROWS
    WHERE number = CAST(value ->> 'number' AS BIGINT)
        AND attempts = CAST(value ->> 'attempts' AS BIGINT)";

const RESTART_SCHEDULE: &str = "
    UPDATE courier_deliveries
    SET state = 'waiting', time = CAST(value ->> 'time' AS BIGINT), earlier_attempts = attempts
    FROM ROWS
    WHERE number = CAST(value ->> 'number' AS BIGINT)
        AND attempts = CAST(value ->> 'attempts' AS BIGINT)";

/// The progress of one message towards one receiver.
#[derive(Deserialize)]
pub(crate) struct Delivery {
    pub(crate) number: i64,
    pub(crate) message_id: String,
    pub(crate) receiver: String,
    pub(crate) state: State,
    pub(crate) attempts: i64,
    /// The number of attempts before the retry schedule was last restarted.
    pub(crate) earlier_attempts: i64,
    /// When the next attempt is due, or when the delivery ended, in milliseconds since 1970.
    pub(crate) time: i64,
    /// One line of JSON for each [`LogEntry`].
    pub(crate) log: String,
    pub(crate) topic: String,
    pub(crate) ordering_key: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    Waiting,
    Delivered,
    Failed,
}

/// One attempt, as the page shows it.
#[derive(Serialize, Deserialize)]
pub(crate) struct LogEntry {
    pub(crate) time: i64,
    pub(crate) milliseconds: u64,
    pub(crate) delivered: bool,
    pub(crate) response: String,
}

/// A delivery with the start of its body.
#[derive(Deserialize)]
pub(crate) struct Preview {
    pub(crate) delivery: Delivery,
    pub(crate) body: String,
}

/// The number of messages that have not been delivered.
#[derive(Default)]
pub(crate) struct Backlog {
    pub(crate) outbox: u64,
    pub(crate) by_receiver: BTreeMap<String, Counts>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) waiting: u64,
    pub(crate) failed: u64,
}

impl State {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Delivered => "delivered",
            Self::Failed => "failed",
        }
    }

    /// Returns an SQL condition. SQLite uses a partial index only if its condition is repeated.
    pub(crate) fn condition(self) -> &'static str {
        match self {
            Self::Waiting => "state <> 'delivered' AND state = 'waiting'",
            Self::Delivered => "state = 'delivered'",
            Self::Failed => "state <> 'delivered' AND state = 'failed'",
        }
    }
}

impl Backlog {
    pub(crate) fn total(&self) -> Counts {
        let waiting: u64 = self.by_receiver.values().map(|counts| counts.waiting).sum();
        let failed = self.by_receiver.values().map(|counts| counts.failed).sum();
        Counts { waiting: waiting + self.outbox, failed }
    }
}

/// Returns the deliveries that match an SQL condition.
pub(crate) async fn find(
    store: &Store,
    condition: &str,
    parameters: &[&str],
) -> Result<Vec<Delivery>> {
    store.read(COLUMNS, &format!("courier_deliveries WHERE {condition}"), parameters).await
}

pub(crate) async fn get(store: &Store, number: i64) -> Result<Option<Delivery>> {
    Ok(find(store, "number = CAST($1 AS BIGINT)", &[&number.to_string()]).await?.pop())
}

pub(crate) async fn message(store: &Store, number: i64) -> Result<Option<Message>> {
    let columns = "topic, idempotency_key, ordering_key, body";
    let source = "courier_deliveries WHERE number = CAST($1 AS BIGINT)";
    Ok(store.read(columns, source, &[&number.to_string()]).await?.pop())
}

/// Returns the new deliveries of these messages that need not wait for an earlier one.
pub(crate) async fn startable(store: &Store, message_ids: &[String]) -> Result<Vec<Delivery>> {
    let condition = "message_id IN (SELECT value FROM {elements}) AND attempts = 0
        AND NOT EXISTS (
            SELECT 1 FROM courier_deliveries AS earlier
            WHERE earlier.state = 'waiting' AND earlier.receiver = courier_deliveries.receiver
                AND earlier.ordering_key = courier_deliveries.ordering_key
                AND earlier.number < courier_deliveries.number
        )";
    let mut found = find(store, condition, &[&json!(message_ids).to_string()]).await?;
    found.sort_by_key(|delivery| delivery.number);
    Ok(found)
}

/// Returns the oldest waiting delivery with the same receiver and ordering key, if it has a key.
pub(crate) async fn first_in_order(store: &Store, delivery: &Delivery) -> Result<Option<Delivery>> {
    let Some(key) = &delivery.ordering_key else { return Ok(None) };
    let condition =
        "state = 'waiting' AND receiver = $1 AND ordering_key = $2 ORDER BY number LIMIT 1";
    Ok(find(store, condition, &[&delivery.receiver, key]).await?.pop())
}

/// Returns the newest deliveries whose number is less than `before`.
pub(crate) async fn newest(
    store: &Store,
    state: Option<State>,
    before: i64,
    limit: usize,
) -> Result<Vec<Preview>> {
    let columns = format!("{{array}}({COLUMNS}), substr(body, 1, {PREVIEW_LENGTH})");
    let state = state.map_or("true", State::condition);
    let source = format!(
        "courier_deliveries WHERE {state} AND number < CAST($1 AS BIGINT)
        ORDER BY number DESC LIMIT {limit}"
    );
    store.read(&columns, &source, &[&before.to_string()]).await
}

pub(crate) async fn backlog(store: &Store) -> Result<Backlog> {
    // Messages move from the outbox to the deliveries, so this order misses none of them.
    let outbox_rows: Vec<[u64; 1]> = store.read("count(*)", "courier_outbox", &[]).await?;
    let source = "courier_deliveries WHERE state <> 'delivered' GROUP BY receiver, state";
    let groups: Vec<(String, State, u64)> =
        store.read("receiver, state, count(*)", source, &[]).await?;

    let [outbox] = outbox_rows[0];
    let mut backlog = Backlog { outbox, ..Backlog::default() };
    for (receiver, state, count) in groups {
        let counts = backlog.by_receiver.entry(receiver).or_default();
        if state == State::Waiting {
            counts.waiting = count;
        } else {
            counts.failed = count;
        }
    }
    Ok(backlog)
}

/// Counts an attempt, and stores the delivery's new state and time.
pub(crate) async fn record(store: &Store, delivery: &Delivery, entry: &LogEntry) -> Result<()> {
    let row = json!({
        "number": delivery.number,
        "attempts": delivery.attempts,
        "earlier_attempts": delivery.earlier_attempts,
        "state": delivery.state,
        "time": delivery.time,
        "log": format!("{}\n", json!(entry)),
    });
    store.write(RECORD_ATTEMPT, row).await
}

/// Marks a delivery as due now, with all its retries ahead, unless it was attempted meanwhile.
pub(crate) async fn restart_schedule(store: &Store, delivery: &Delivery) -> Result<()> {
    let row = json!({ "number": delivery.number, "attempts": delivery.attempts, "time": now() });
    store.write(RESTART_SCHEDULE, row).await
}
