//! Background work on the store: the health check, deleting old rows, and renaming receivers.
//!
//! In the statements below, `ROWS` holds the rows that are passed to the store, as JSON.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::courier::{Courier, Part, log, now};
use crate::deliveries::{self, State};
use crate::store::{MAX_BATCH_BYTES, Store};
use crate::worker;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(15);
const EXPIRY_INTERVAL: Duration = Duration::from_mins(1);
const MILLISECONDS_PER_DAY: i64 = 86_400_000;
/// The total size of the bodies at which one round of deletions ends.
const MAX_DELETED_BYTES: usize = 10 * MAX_BATCH_BYTES;

/// A write whose only purpose is to find out whether the store accepts writes. The `WHERE` is
/// always true. It is there to use `ROWS`, which the store passes to every statement.
const HEARTBEAT: &str =
    "UPDATE courier_heartbeat SET beats = beats + 1 WHERE EXISTS (SELECT 1 FROM ROWS)";

/// Deletes finished deliveries. One may have been resent since it was selected, so the state is
/// checked again.
const DELETE_DELIVERIES: &str = "
    DELETE FROM courier_deliveries
    WHERE number IN (SELECT CAST(value ->> 'number' AS BIGINT) FROM ROWS)
        AND state IN ('delivered', 'failed')";

const DELETE_KEYS: &str =
    "DELETE FROM courier_keys WHERE key_hash IN (SELECT value ->> 'key_hash' FROM ROWS)";

const RENAME: &str = "
    UPDATE courier_deliveries SET receiver = value ->> 'name'
    FROM ROWS WHERE number = CAST(value ->> 'number' AS BIGINT)";

#[derive(Deserialize)]
struct OldDelivery {
    number: i64,
    body_bytes: usize,
}

/// Writes to the store regularly, so that the health check is current even without messages.
pub(crate) async fn check_store(courier: Arc<Courier>) {
    let beat = || timeout(HEARTBEAT_TIMEOUT, courier.store.write(HEARTBEAT, Value::Null));
    while let Some(result) = courier.shutdown.run(beat()).await {
        let result = result.context("the database does not respond").flatten();
        courier.set_status(Part::Store, &result);
        courier.pause(HEARTBEAT_INTERVAL).await;
    }
}

/// Deletes finished deliveries and idempotency keys once they are older than `days`.
pub(crate) async fn expire(courier: Arc<Courier>, days: u32) {
    while let Some(result) = courier.shutdown.run(delete_old_rows(&courier.store, days)).await {
        if let Err(error) = result {
            log(&format!("cannot delete old messages: {}", error.root_cause()));
        }
        courier.pause(EXPIRY_INTERVAL).await;
    }
}

/// Deletes in small transactions, so that other writes get their turn, until nothing is left.
async fn delete_old_rows(store: &Store, days: u32) -> Result<()> {
    let cutoff = (now() - i64::from(days) * MILLISECONDS_PER_DAY).to_string();
    let old_deliveries =
        "WHERE state <> 'waiting' AND time < CAST($1 AS BIGINT) ORDER BY time LIMIT 500";
    let old_keys = "WHERE used_at < CAST($1 AS BIGINT) ORDER BY used_at LIMIT 500";
    loop {
        let columns = "number, octet_length(body)";
        let deliveries: Vec<OldDelivery> =
            store.read(columns, "courier_deliveries", old_deliveries, &[&cutoff]).await?;
        let keys: Vec<[String; 1]> =
            store.read("key_hash", "courier_keys", old_keys, &[&cutoff]).await?;
        if deliveries.is_empty() && keys.is_empty() {
            return Ok(());
        }

        delete_deliveries(store, deliveries).await?;
        let rows = keys.into_iter().map(|[hash]| json!({ "key_hash": hash })).collect();
        store.write_all(DELETE_KEYS, rows).await?;
    }
}

/// Deletes deliveries in the given order, until their bodies add up to [`MAX_DELETED_BYTES`].
async fn delete_deliveries(store: &Store, deliveries: Vec<OldDelivery>) -> Result<()> {
    let mut rows = Vec::new();
    let mut total_bytes = 0;
    for delivery in deliveries {
        if total_bytes >= MAX_DELETED_BYTES {
            break;
        }
        rows.push(json!({ "number": delivery.number }));
        total_bytes += delivery.body_bytes;
    }
    store.write_all(DELETE_DELIVERIES, rows).await
}

/// Moves the backlog of each receiver's `former_name` to its current name, and sends it.
///
/// This runs before new messages are routed, so that they queue up behind the older ones.
pub(crate) async fn adopt_backlogs(courier: &Courier) -> Result<()> {
    let delayed = format!("{} AND receiver = $1 AND attempts > 0", State::Waiting.condition());
    for (name, receiver) in &courier.receivers {
        if let Some(former_name) = &receiver.config.former_name {
            worker::resend_all(courier, &delayed, former_name).await?;
            rename_backlog(&courier.store, former_name, name).await?;
        }
    }
    Ok(())
}

/// Changes the receiver of all undelivered messages, in small transactions.
async fn rename_backlog(store: &Store, former_name: &str, name: &str) -> Result<()> {
    // A message that was routed to both names keeps its two rows, which must stay unique.
    let clauses = "WHERE state <> 'delivered' AND receiver = $1 AND NOT EXISTS (
            SELECT 1 FROM courier_deliveries AS twin
            WHERE twin.message_id = courier_deliveries.message_id AND twin.receiver = $2
        ) LIMIT 100";
    loop {
        let found = deliveries::find(store, clauses, &[former_name, name]).await?;
        if found.is_empty() {
            return Ok(());
        }
        let rows = found.iter().map(|old| json!({ "number": old.number, "name": name })).collect();
        store.write_all(RENAME, rows).await?;
    }
}
