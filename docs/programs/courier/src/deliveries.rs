//! Reads and updates the table of deliveries, which has one row for each message and receiver.
//!
//! A read lists its columns in the same order as the fields of the type that it returns, because
//! the store matches them by position.
//!
//! An update passes its arguments as a JSON object. The store combines concurrent updates into one
//! statement, in which `ROWS` is a table that has one row for each of them. The object is in the
//! column `value`, so `value ->> 'time'` reads the argument `time`.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::courier::now;
use crate::message::Message;
use crate::store::Store;

/// The receiver name under which a rejected outbox row is stored, so that the page can show it as a
/// failed delivery. No configured receiver can have this name.
pub(crate) const NO_RECEIVER: &str = "";

/// The number of characters of a body that a [`Preview`] contains.
const PREVIEW_LENGTH: usize = 1_000;

/// The fields of [`Delivery`], in order.
const COLUMNS: &str = "number, message_id, receiver, state, attempts, earlier_attempts, time, log, topic, ordering_key";

/// Counts one attempt, appends it to the log, and stores the delivery's new state and time.
///
/// It only applies if `attempts` still has the value that the caller read. Repeating it therefore
/// has no effect, and if two workers race to record the same attempt, only one of them succeeds.
///
/// Nor does it apply if it would lower `earlier_attempts`, which would undo a restart of the retry
/// schedule that the caller has not seen.
const RECORD_ATTEMPT: &str = "
    UPDATE courier_deliveries
    SET state = value ->> 'state', time = CAST(value ->> 'time' AS BIGINT), attempts = attempts + 1,
        earlier_attempts = CAST(value ->> 'earlier_attempts' AS BIGINT),
        log = log || (value ->> 'log')
    FROM ROWS
    WHERE number = CAST(value ->> 'number' AS BIGINT)
        AND attempts = CAST(value ->> 'attempts' AS BIGINT)
        AND earlier_attempts <= CAST(value ->> 'earlier_attempts' AS BIGINT)";

/// Sets a delivery to waiting and resets its retry schedule, unless `attempts` has changed since
/// the caller read it.
const RESTART_SCHEDULE: &str = "
    UPDATE courier_deliveries
    SET state = 'waiting', time = CAST(value ->> 'time' AS BIGINT), earlier_attempts = attempts
    FROM ROWS
    WHERE number = CAST(value ->> 'number' AS BIGINT)
        AND attempts = CAST(value ->> 'attempts' AS BIGINT)";

/// The progress of one message towards one receiver.
#[derive(Deserialize)]
pub(crate) struct Delivery {
    /// The primary key. Newer deliveries have higher numbers.
    pub(crate) number: i64,
    pub(crate) message_id: String,
    pub(crate) receiver: String,
    pub(crate) state: State,
    /// The total number of attempts that have been recorded.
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

/// Whether a delivery is still being attempted, has arrived, or has failed for good.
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
    /// When the attempt ended, in milliseconds since 1970.
    pub(crate) time: i64,
    /// How long the attempt took.
    pub(crate) milliseconds: u64,
    pub(crate) delivered: bool,
    /// The start of the receiver's response, or the error.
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
    /// The messages that are still in the outbox, and so have no deliveries yet.
    pub(crate) outbox: u64,
    pub(crate) by_receiver: BTreeMap<String, Counts>,
}

/// The number of waiting and of failed deliveries.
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

    /// Returns the SQL condition that selects the deliveries in this state.
    ///
    /// `state <> 'delivered'` does not change the result, but it makes the query fast. It is the
    /// condition of the partial index `courier_deliveries_open`, which SQLite only uses for a query
    /// that contains the same condition.
    pub(crate) fn condition(self) -> &'static str {
        match self {
            Self::Waiting => "state <> 'delivered' AND state = 'waiting'",
            Self::Delivered => "state = 'delivered'",
            Self::Failed => "state <> 'delivered' AND state = 'failed'",
        }
    }
}

impl Backlog {
    /// Adds up the counts of all receivers. Messages in the outbox count as waiting.
    pub(crate) fn total(&self) -> Counts {
        let waiting: u64 = self.by_receiver.values().map(|counts| counts.waiting).sum();
        let failed = self.by_receiver.values().map(|counts| counts.failed).sum();
        Counts { waiting: waiting + self.outbox, failed }
    }
}

/// Returns the deliveries that the SQL `clauses` select, such as `WHERE receiver = $1 LIMIT 10`.
pub(crate) async fn find(
    store: &Store,
    clauses: &str,
    parameters: &[&str],
) -> Result<Vec<Delivery>> {
    store.read(COLUMNS, "courier_deliveries", clauses, parameters).await
}

/// Returns the delivery with this number, unless it has been deleted.
pub(crate) async fn get(store: &Store, number: i64) -> Result<Option<Delivery>> {
    Ok(find(store, "WHERE number = CAST($1 AS BIGINT)", &[&number.to_string()]).await?.pop())
}

/// Returns the message of the delivery with this number, including its body.
pub(crate) async fn message(store: &Store, number: i64) -> Result<Option<Message>> {
    let columns = "topic, idempotency_key, ordering_key, body";
    let clauses = "WHERE number = CAST($1 AS BIGINT)";
    Ok(store.read(columns, "courier_deliveries", clauses, &[&number.to_string()]).await?.pop())
}

/// Returns the deliveries of these messages that are ready for their first attempt, oldest first.
///
/// A delivery is not ready while an older one with the same receiver and ordering key is waiting.
pub(crate) async fn startable(store: &Store, message_ids: &[String]) -> Result<Vec<Delivery>> {
    // The store replaces `{elements}` with a table of the elements of the JSON array `$1`.
    let clauses = "WHERE message_id IN (SELECT value FROM {elements}) AND attempts = 0
        AND NOT EXISTS (
            SELECT 1 FROM courier_deliveries AS earlier
            WHERE earlier.state = 'waiting' AND earlier.receiver = courier_deliveries.receiver
                AND earlier.ordering_key = courier_deliveries.ordering_key
                AND earlier.number < courier_deliveries.number
        )";
    let mut found = find(store, clauses, &[&json!(message_ids).to_string()]).await?;
    found.sort_by_key(|delivery| delivery.number);
    Ok(found)
}

/// Returns the oldest waiting delivery with the same receiver and ordering key, if it has a key.
pub(crate) async fn first_in_order(store: &Store, delivery: &Delivery) -> Result<Option<Delivery>> {
    let Some(key) = &delivery.ordering_key else { return Ok(None) };
    let clauses =
        "WHERE state = 'waiting' AND receiver = $1 AND ordering_key = $2 ORDER BY number LIMIT 1";
    Ok(find(store, clauses, &[&delivery.receiver, key]).await?.pop())
}

/// Returns up to `limit` deliveries whose number is less than `before`, newest first.
///
/// If a `state` is given, only the deliveries in that state are included.
pub(crate) async fn newest(
    store: &Store,
    state: Option<State>,
    before: i64,
    limit: usize,
) -> Result<Vec<Preview>> {
    // The store replaces `{array}` with the SQL function that builds a JSON array. Here it groups
    // the columns that become the nested field `Preview::delivery`.
    let columns = format!("{{array}}({COLUMNS}), substr(body, 1, {PREVIEW_LENGTH})");
    let has_state = state.map_or("true", State::condition);
    let clauses = format!(
        "WHERE {has_state} AND number < CAST($1 AS BIGINT)
        ORDER BY number DESC LIMIT {limit}"
    );
    store.read(&columns, "courier_deliveries", &clauses, &[&before.to_string()]).await
}

/// Counts the messages in the outbox, and the waiting and failed deliveries of each receiver.
pub(crate) async fn backlog(store: &Store) -> Result<Backlog> {
    // The outbox is counted first. A message that is routed between the two reads may then be
    // counted twice, but it cannot be missed.
    let outbox_rows: Vec<[u64; 1]> = store.read("count(*)", "courier_outbox", "", &[]).await?;
    let clauses = "WHERE state <> 'delivered' GROUP BY receiver, state";
    let groups: Vec<(String, State, u64)> =
        store.read("receiver, state, count(*)", "courier_deliveries", clauses, &[]).await?;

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

/// Records an attempt, and stores the new state and time that the caller has set in `delivery`.
///
/// `delivery.attempts` must not include this attempt yet. The row is then read again and returned,
/// because [`RECORD_ATTEMPT`] may not have applied.
pub(crate) async fn record(
    store: &Store,
    delivery: &Delivery,
    entry: &LogEntry,
) -> Result<Option<Delivery>> {
    let row = json!({
        "number": delivery.number,
        "attempts": delivery.attempts,
        "earlier_attempts": delivery.earlier_attempts,
        "state": delivery.state,
        "time": delivery.time,
        "log": format!("{}\n", json!(entry)),
    });
    store.write(RECORD_ATTEMPT, row).await?;
    get(store, delivery.number).await
}

/// Marks a delivery as due now, and restarts its retry schedule from the first delay.
///
/// This does nothing if another attempt has been recorded since `delivery` was read.
pub(crate) async fn restart_schedule(store: &Store, delivery: &Delivery) -> Result<()> {
    let row = json!({ "number": delivery.number, "attempts": delivery.attempts, "time": now() });
    store.write(RESTART_SCHEDULE, row).await
}
