//! Attempts each delivery until it has arrived or failed.
//!
//! The job queue knows what to do next, and the table of deliveries knows what has happened. A job
//! ends only after it has pushed the jobs that follow it, and repeating it is harmless, so every
//! waiting delivery is either in the queue or behind one that is.
//!
//! Three rules prevent head-of-line blocking:
//!
//! - Each receiver has a fixed number of *lanes*, which are ordering keys of the job queue. A lane
//!   runs one job at a time, in a task of its own, so a receiver can only ever hold up its own lanes.
//! - A delivery that has failed leaves its lane, and a timer job brings it back.
//! - Of the deliveries with the same ordering key, only the oldest has a job.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::try_join_all;
use job_queue::database::{Lease, Options, Policy, Priority};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::config::DEFAULT_RETRY_DELAYS;
use crate::courier::{Courier, STORE_RETRY_DELAY, log, now};
use crate::deliveries::{self, Delivery, LogEntry, NO_RECEIVER, State};
use crate::message::{Message, Rejection, hash};
use crate::receiver::{Attempt, Outcome, Receiver};
use crate::{alerts, intake};

/// After a crash, a lane continues when its lease expires. Retries follow the receiver's schedule,
/// so the queue itself never gives up on a job.
pub(crate) const QUEUE_POLICY: Policy = Policy {
    lease: Duration::from_secs(5),
    max_attempts: u32::MAX,
    retry_delay: Duration::from_secs(1),
    key_retention: Duration::from_mins(10),
};
/// The number of jobs that one transaction can hand out.
pub(crate) const WORKERS: usize = 64;
/// The lanes per receiver. They outnumber its concurrent requests, as they mostly wait for the store.
const LANES: u128 = 32;
const RESEND_PAGE_SIZE: usize = 100;
/// How long a request may still take after shutdown has begun.
const GRACE_PERIOD: Duration = Duration::from_secs(4);

/// One attempt of one delivery, or the timer that precedes a retry.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Job {
    delivery: i64,
    /// The number of attempts before this one. If the delivery has more, the job is out of date.
    attempts: i64,
    lane: String,
    /// A timer waits outside the lane, and then pushes the same job into it.
    is_timer: bool,
}

impl Job {
    fn next_attempt(delivery: &Delivery) -> Self {
        // An ordering key always has the same lane, so resent deliveries start in order.
        let key = delivery.ordering_key.as_ref().unwrap_or(&delivery.message_id);
        let lane = format!("{}/{}", delivery.receiver, hash(&[key]) % LANES);
        Self { delivery: delivery.number, attempts: delivery.attempts, lane, is_timer: false }
    }

    async fn push(self, courier: &Courier, delay: Duration) -> Result<()> {
        let options = Options {
            priority: Priority::Normal,
            delay,
            idempotency_key: Some(format!("{}/{}/{}", self.delivery, self.attempts, self.is_timer)),
            ordering_key: (!self.is_timer).then(|| self.lane.clone()),
        };
        Ok(courier.store.queue.push(options, self).await?)
    }
}

/// Puts the next attempt of a delivery into its lane. Doing so twice has no further effect.
pub(crate) async fn start(courier: &Courier, delivery: &Delivery) -> Result<()> {
    Job::next_attempt(delivery).push(courier, Duration::ZERO).await
}

/// Attempts a delivery now, and restarts its retry schedule.
pub(crate) async fn resend(courier: &Courier, delivery: &Delivery) -> Result<()> {
    if delivery.attempts == 0 {
        // It is in its lane already, or must wait for an earlier delivery.
        return Ok(());
    }
    // In the opposite order, a crash in between would leave a waiting delivery without a job.
    start(courier, delivery).await?;
    deliveries::restart_schedule(&courier.store, delivery).await
}

/// Resends all deliveries that match an SQL condition with one parameter.
pub(crate) async fn resend_all(courier: &Courier, condition: &str, parameter: &str) -> Result<()> {
    let page = format!(
        "{condition} AND number > CAST($2 AS BIGINT) ORDER BY number LIMIT {RESEND_PAGE_SIZE}"
    );
    let mut after = 0;
    loop {
        let found =
            deliveries::find(&courier.store, &page, &[parameter, &after.to_string()]).await?;
        let Some(last) = found.last() else { return Ok(()) };
        after = last.number;
        try_join_all(found.iter().map(|delivery| resend(courier, delivery))).await?;
    }
}

/// Takes jobs from the queue until shutdown.
pub(crate) async fn run(courier: Arc<Courier>) -> Result<()> {
    while let Some(job) = courier.shutdown.run(courier.store.queue.next()).await {
        let job = job?;
        if job.is_timer {
            // Lanes limit the number of tasks, but nothing limits the number of timers.
            process(Arc::clone(&courier), job).await;
        } else {
            courier.shutdown.spawn("a delivery", process(Arc::clone(&courier), job));
        }
    }
    Ok(())
}

enum Progress {
    Finished,
    /// The lease was lost, or the program is shutting down.
    Interrupted,
}

/// Runs a job, and then completes it or returns it to the queue.
#[expect(clippy::disallowed_methods, reason = "the grace period is a timeout")]
async fn process(courier: Arc<Courier>, job: Lease<Job>) {
    let grace_period_over = async {
        courier.shutdown.stopped().await;
        sleep(GRACE_PERIOD).await;
    };
    let progress = tokio::select! {
        progress = advance(&courier, &job) => progress,
        () = grace_period_over => Ok(Progress::Interrupted),
    };
    match progress {
        // The queue keeps trying after the timeout. At worst the job comes back, and has nothing to do.
        Ok(Progress::Finished) => drop(timeout(STORE_RETRY_DELAY, job.done()).await),
        Ok(Progress::Interrupted) => job.retry_after(Duration::ZERO),
        Err(error) => {
            log(&format!("delivery {} has to wait: {}", job.delivery, error.root_cause()));
            courier.pause(STORE_RETRY_DELAY).await;
            job.retry_after(Duration::ZERO);
        }
    }
}

/// Makes the attempt unless it has been made already, and pushes the job that follows it.
async fn advance(courier: &Courier, job: &Lease<Job>) -> Result<Progress> {
    if job.is_timer {
        let attempt = Job { is_timer: false, ..Job::clone(job) };
        attempt.push(courier, Duration::ZERO).await?;
        return Ok(Progress::Finished);
    }

    let delivery = deliveries::get(&courier.store, job.delivery).await?;
    if let Some(delivery) = delivery
        && delivery.attempts == job.attempts
        && let Some(message) = deliveries::message(&courier.store, job.delivery).await?
    {
        let Some(attempt) = attempt(courier, job, &delivery, message).await? else {
            return Ok(Progress::Interrupted);
        };
        record(courier, delivery, attempt).await;
    }

    // The row is read again, because another worker may have recorded a different outcome first.
    if let Some(delivery) = deliveries::get(&courier.store, job.delivery).await? {
        push_next_job(courier, &delivery).await?;
    }
    Ok(Progress::Finished)
}

/// Sends the message as soon as its receiver allows. Returns `None` if the wait was interrupted.
async fn attempt(
    courier: &Courier,
    job: &Lease<Job>,
    delivery: &Delivery,
    message: Message,
) -> Result<Option<Attempt>> {
    if delivery.receiver == NO_RECEIVER {
        // This finds out why the message was rejected, or routes it if that has been fixed.
        return match intake::accept(courier, message).await {
            Ok(id) => Ok(Some(Attempt::new(Outcome::Delivered, format!("routed as {id}")))),
            Err(error @ Rejection::Unavailable) => Err(error.into()),
            Err(rejection) => Ok(Some(Attempt::new(Outcome::Rejected, rejection.to_string()))),
        };
    }
    let Some(receiver) = courier.receiver(&delivery.receiver) else {
        let response = "this receiver is not configured: if it was renamed, set `former_name`";
        return Ok(Some(Attempt::new(Outcome::Retry(Duration::ZERO), response.to_owned())));
    };
    Ok(send_when_allowed(courier, job, receiver, &delivery.message_id, &message.body).await)
}

/// Waits for the receiver's limits and for its circuit breaker, and then sends one request.
///
/// Only the waits can be interrupted. Cancelling a request would forget that it may have arrived.
async fn send_when_allowed(
    courier: &Courier,
    job: &Lease<Job>,
    receiver: &Receiver,
    id: &str,
    body: &str,
) -> Option<Attempt> {
    loop {
        let permit = unless_interrupted(courier, job, receiver.wait_for_turn()).await?;
        match receiver.send(permit, id, body).await {
            Some(attempt) => return Some(attempt),
            None => unless_interrupted(courier, job, receiver.wait_for_circuit()).await?,
        }
    }
}

/// Runs `wait`, or returns `None` if the lease is lost or shutdown begins first.
async fn unless_interrupted<T>(
    courier: &Courier,
    job: &Lease<Job>,
    wait: impl Future<Output = T>,
) -> Option<T> {
    courier.shutdown.run(job.run(wait)).await.flatten()
}

/// Stores the outcome, however long that takes. Giving up would send the message again.
#[expect(clippy::disallowed_methods, reason = "nothing announces that the store is back")]
async fn record(courier: &Courier, mut delivery: Delivery, attempt: Attempt) {
    apply_outcome(courier, &mut delivery, attempt.outcome);
    let entry = LogEntry {
        time: now(),
        milliseconds: attempt.duration.as_millis() as u64,
        delivered: delivery.state == State::Delivered,
        response: attempt.response,
    };
    while deliveries::record(&courier.store, &delivery, &entry).await.is_err() {
        sleep(STORE_RETRY_DELAY).await;
    }

    let labels = [("receiver", delivery.receiver.as_str()), ("result", delivery.state.name())];
    courier.metrics.counter("courier_attempts_total", &labels).add(1);
}

/// Decides whether a delivery has arrived, has failed for good, or when it is retried.
fn apply_outcome(courier: &Courier, delivery: &mut Delivery, outcome: Outcome) {
    if delivery.state != State::Waiting {
        // It is being resent, and this job has overtaken `restart_schedule`.
        delivery.earlier_attempts = delivery.attempts;
    }
    let receiver = courier.receiver(&delivery.receiver);
    let delays =
        receiver.map_or(&DEFAULT_RETRY_DELAYS[..], |receiver| &receiver.config.retry_delays[..]);
    let retries_used = (delivery.attempts - delivery.earlier_attempts) as usize;
    let next_delay = delays.get(retries_used);

    delivery.time = now();
    delivery.state = match (outcome, next_delay) {
        (Outcome::Delivered, _) => State::Delivered,
        (Outcome::Retry(at_least) | Outcome::Unreachable(at_least), Some(&seconds)) => {
            let delay = at_least.max(Duration::from_secs_f64(seconds));
            delivery.time = delivery.time.saturating_add_unsigned(delay.as_millis() as u64);
            State::Waiting
        }
        _ => State::Failed,
    };
}

/// Schedules a retry or, if the delivery has ended, starts the next one with its ordering key.
async fn push_next_job(courier: &Courier, delivery: &Delivery) -> Result<()> {
    if delivery.state == State::Waiting {
        let delay = Duration::from_millis((delivery.time - now()).max(0) as u64);
        let timer = Job { is_timer: true, ..Job::next_attempt(delivery) };
        return timer.push(courier, delay).await;
    }
    if delivery.state == State::Failed {
        alerts::report_failure(courier, delivery).await?;
    }

    // The router may be adding the next delivery right now. Both sides write before they read, so
    // at least one of them sees that it can start. One that was attempted has a job already.
    match deliveries::first_in_order(&courier.store, delivery).await? {
        Some(next) if next.attempts == 0 => start(courier, &next).await,
        _ => Ok(()),
    }
}
