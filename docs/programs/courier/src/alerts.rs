//! Reports failures in the log, and as messages to the receivers that want the topics `courier.*`.

use std::sync::Arc;

use anyhow::Result;
use serde_json::{Value, json};

use crate::courier::{Courier, STORE_RETRY_DELAY, log};
use crate::deliveries::{Delivery, NO_RECEIVER, State};
use crate::message::{Message, Rejection, random_key};
use crate::receiver::Health;
use crate::{intake, worker};

pub(crate) const TOPIC_PREFIX: &str = "courier.";

/// Reports that a delivery has failed for good. Repeating this does not send a second alert.
pub(crate) async fn report_failure(courier: &Courier, delivery: &Delivery) -> Result<()> {
    let Delivery { message_id, receiver, topic, .. } = delivery;
    let text = if receiver == NO_RECEIVER {
        format!("a message with the topic {topic:?} was rejected; the page says why")
    } else {
        format!("{message_id} with the topic {topic:?} could not be delivered to {receiver}")
    };
    log(&text);
    // An alert about an alert could fail in turn, without end.
    if topic.starts_with(TOPIC_PREFIX) {
        return Ok(());
    }
    let key = format!("{}/{}", delivery.number, delivery.attempts);
    let body = json!({ "receiver": receiver, "id": message_id, "topic": topic, "text": text });
    send(courier, "failed", key, &body).await
}

/// Reports when a receiver goes down or recovers. After a recovery, it ends the retry delays.
pub(crate) async fn watch_receiver(courier: Arc<Courier>, name: String) {
    let receiver = &courier.receivers[&name];
    let mut attempts = receiver.subscribe();
    // The first attempts may have been made before this task started.
    attempts.mark_changed();
    let mut worst = Health::Up;

    while courier.shutdown.run(attempts.changed()).await.is_some() {
        let health = receiver.health();
        let has_changed = (health == Health::Up) != (worst == Health::Up);
        if has_changed {
            let key = random_key();
            while report_change(&courier, &name, worst, &key).await.is_err() {
                courier.pause(STORE_RETRY_DELAY).await;
                if courier.shutdown.is_stopping() {
                    return;
                }
            }
        }
        worst = if health == Health::Up { health } else { worst.max(health) };
    }
}

async fn report_change(courier: &Courier, name: &str, before: Health, key: &str) -> Result<()> {
    let event = if before == Health::Up { "down" } else { "up" };
    let text = format!("{name} is {event}");
    send(courier, event, key.to_owned(), &json!({ "receiver": name, "text": text })).await?;
    log(&text);

    let which = match before {
        Health::Up => return Ok(()),
        // The messages themselves may be to blame, and would never run out of retries if every
        // success restarted their schedule. So this happens only once to each.
        Health::Failing => "earlier_attempts = 0",
        Health::Unreachable => "attempts > earlier_attempts",
    };
    let condition = format!("{} AND receiver = $1 AND {which}", State::Waiting.condition());
    worker::resend_all(courier, &condition, name).await
}

async fn send(courier: &Courier, event: &str, idempotency_key: String, body: &Value) -> Result<()> {
    let message = Message {
        topic: format!("{TOPIC_PREFIX}{event}"),
        idempotency_key,
        // `down` and `up` must not be swapped, nor wait behind thousands of failures.
        ordering_key: (event != "failed").then(|| "courier.health".to_owned()),
        body: body.to_string(),
    };
    match intake::accept(courier, message).await {
        Err(error @ Rejection::Unavailable) => Err(error.into()),
        // It is fine if no receiver wants alerts.
        _ => Ok(()),
    }
}
