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

/// What an alert reports.
#[derive(Clone, Copy)]
enum Event {
    Failed,
    Down,
    Up,
}

impl Event {
    fn name(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Down => "down",
            Self::Up => "up",
        }
    }

    /// Returns the alert's ordering key. `Down` and `Up` share one, so that they arrive in order.
    /// `Failed` has none, so that thousands of those alerts cannot hold up the other two.
    fn ordering_key(self) -> Option<String> {
        match self {
            Self::Failed => None,
            Self::Down | Self::Up => Some("courier.health".to_owned()),
        }
    }
}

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
    send(courier, Event::Failed, key, &body).await
}

/// Reports when a receiver goes down or recovers. Runs until shutdown.
pub(crate) async fn watch_receiver(courier: Arc<Courier>, name: String) {
    let receiver = &courier.receivers[&name];
    let mut attempts = receiver.subscribe();
    // The first attempts may have been made before this task started.
    attempts.mark_changed();
    // The worst health during the current outage, or `Up` if there is none.
    let mut worst = Health::Up;

    while courier.shutdown.run(attempts.changed()).await.is_some() {
        let health = receiver.health();
        let is_up = health == Health::Up;
        let was_up = worst == Health::Up;
        if is_up != was_up {
            // All retries use the same idempotency key, so they cause only one alert.
            let key = random_key();
            while report_change(&courier, &name, worst, &key).await.is_err() {
                courier.pause(STORE_RETRY_DELAY).await;
                if courier.shutdown.is_stopping() {
                    return;
                }
            }
        }
        worst = if is_up { Health::Up } else { worst.max(health) };
    }
}

/// Reports that a receiver has gone down or has recovered.
///
/// `worst` is `Up` if the receiver has just gone down. Otherwise it is the worst health during the
/// outage that has just ended, and the deliveries that are waiting for a retry are resent.
async fn report_change(courier: &Courier, name: &str, worst: Health, key: &str) -> Result<()> {
    if worst == Health::Up {
        return announce(courier, name, Event::Down, key).await;
    }
    announce(courier, name, Event::Up, key).await?;
    resend_after_outage(courier, name, worst).await
}

/// Sends and logs an alert about a receiver's health.
async fn announce(courier: &Courier, name: &str, event: Event, key: &str) -> Result<()> {
    let text = format!("{name} is {}", event.name());
    send(courier, event, key.to_owned(), &json!({ "receiver": name, "text": text })).await?;
    log(&text);
    Ok(())
}

/// Restarts the retry schedules of a receiver's deliveries. `worst` is its health in the outage.
async fn resend_after_outage(courier: &Courier, name: &str, worst: Health) -> Result<()> {
    // `earlier_attempts` counts a delivery's attempts before its schedule was last restarted.
    let should_resend = if worst == Health::Failing {
        // The messages themselves may be to blame, and would never run out of retries if every
        // success restarted their schedule. So this happens only once to each.
        "earlier_attempts = 0"
    } else {
        "attempts > earlier_attempts"
    };
    let condition = format!("{} AND receiver = $1 AND {should_resend}", State::Waiting.condition());
    worker::resend_all(courier, &condition, name).await
}

/// Adds an alert to the outbox, with the topic `courier.EVENT`.
async fn send(
    courier: &Courier,
    event: Event,
    idempotency_key: String,
    body: &Value,
) -> Result<()> {
    let message = Message {
        topic: format!("{TOPIC_PREFIX}{}", event.name()),
        idempotency_key,
        ordering_key: event.ordering_key(),
        body: body.to_string(),
    };
    match intake::accept(courier, message).await {
        Err(error @ Rejection::Unavailable) => Err(error.into()),
        // It is fine if no receiver wants alerts.
        _ => Ok(()),
    }
}
