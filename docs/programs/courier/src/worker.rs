//! Attempts each delivery until it has arrived or failed.
//!
//! The job queue schedules the attempts, and the table of deliveries records their results. A job
//! ends only after it has pushed the jobs that follow it, and repeating it is harmless. Every
//! waiting delivery therefore either has a job, or waits for an older delivery that has one.
//!
//! Three rules prevent head-of-line blocking:
//!
//! - Each receiver has a fixed number of *lanes*, which are ordering keys of the job queue. A lane
//!   runs one job at a time, in a task of its own, so a receiver can only ever hold up its own lanes.
//! - After a failed attempt, a delivery leaves its lane. A timer job brings it back for the retry.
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
/// The number of tasks that take jobs from the queue. One transaction can lease a job to each.
pub(crate) const WORKERS: usize = 64;
/// The number of lanes per receiver. It exceeds the limit on concurrent requests, because a job
/// spends most of its time waiting for the store.
const LANES: u128 = 32;
const RESEND_PAGE_SIZE: usize = 100;
/// How long a request may still take after shutdown has begun.
const GRACE_PERIOD: Duration = Duration::from_secs(4);

/// One attempt of one delivery, or the timer that precedes a retry.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Job {
    /// The number of the delivery.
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
    let next_page = format!(
        "WHERE {condition} AND number > CAST($2 AS BIGINT) ORDER BY number LIMIT {RESEND_PAGE_SIZE}"
    );
    let mut after = 0;
    loop {
        let found =
            deliveries::find(&courier.store, &next_page, &[parameter, &after.to_string()]).await?;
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
            // A timer runs in this task. Any number of them may be due at once, whereas the lanes
            // limit how many tasks the other branch spawns.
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
        // The result of `done` is not needed, because the queue keeps trying after the timeout. If
        // that fails too, the job runs again and finds that its attempt is already recorded.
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

    let Some(delivery) = deliveries::get(&courier.store, job.delivery).await? else {
        return Ok(Progress::Finished);
    };
    if delivery.attempts != job.attempts {
        push_next_job(courier, &delivery).await?;
        return Ok(Progress::Finished);
    }

    if let Some(message) = deliveries::message(&courier.store, job.delivery).await? {
        let Some(attempt) = attempt(courier, job, &delivery, message).await? else {
            return Ok(Progress::Interrupted);
        };
        if let Some(stored) = record(courier, delivery, attempt).await {
            push_next_job(courier, &stored).await?;
        }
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
///
/// Returns the stored row, unless it has been deleted. It may have a different outcome, if another
/// worker recorded the same attempt first.
#[expect(clippy::disallowed_methods, reason = "nothing announces that the store is back")]
async fn record(courier: &Courier, mut delivery: Delivery, attempt: Attempt) -> Option<Delivery> {
    apply_outcome(courier, &mut delivery, attempt.outcome);
    let entry = LogEntry {
        time: now(),
        milliseconds: attempt.duration.as_millis() as u64,
        delivered: delivery.state == State::Delivered,
        response: attempt.response,
    };
    let stored = loop {
        match deliveries::record(&courier.store, &delivery, &entry).await {
            // Nothing was recorded, because the retry schedule was restarted during the attempt.
            Ok(Some(restarted)) if restarted.attempts == delivery.attempts => {
                delivery = restarted;
                apply_outcome(courier, &mut delivery, attempt.outcome);
            }
            Ok(stored) => break stored,
            Err(_) => sleep(STORE_RETRY_DELAY).await,
        }
    };

    let labels = [("receiver", delivery.receiver.as_str()), ("result", delivery.state.name())];
    courier.metrics.counter("courier_attempts_total", &labels).add(1);
    stored
}

/// Decides whether a delivery has arrived, has failed for good, or when it is retried.
fn apply_outcome(courier: &Courier, delivery: &mut Delivery, outcome: Outcome) {
    if delivery.state != State::Waiting {
        // The delivery is being resent, and this job read it before `restart_schedule` had run.
        // The retry schedule is therefore restarted here.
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

    // The router may be adding the next delivery right now. The router and this job each write
    // their own row before they read the other's, so at least one of them starts that delivery. If
    // it has been attempted before, it already has a job.
    match deliveries::first_in_order(&courier.store, delivery).await? {
        Some(next) if next.attempts == 0 => start(courier, &next).await,
        _ => Ok(()),
    }
}
