//! A worker takes one message at a time from a receiver's queue, and makes one attempt to send it.
//!
//! The message stays in the queue until the receiver has accepted it, and the worker only holds a
//! lease on it. If the process dies, the lease expires and another worker gets the message.
//!
//! A worker never sleeps until a retry is due. It gives a failed message back and takes the next
//! one, so that a few bad messages do not delay the good ones.

use std::sync::Arc;
use std::time::Duration;

use job_queue::database::Lease;
use shutdown::Shutdown;
use tokio::time::sleep;

use crate::endpoint::{Attempt, Endpoint, Outcome};
use crate::message::Message;
use crate::receiver::{Receiver, Report};

/// How long a request may still take after shutdown has begun.
const REQUEST_GRACE_PERIOD: Duration = Duration::from_secs(4);

/// Delivers messages until shutdown.
pub(crate) async fn run(receiver: Arc<Receiver>, shutdown: Shutdown) {
    while let Some(next) = shutdown.run(receiver.queue.next()).await {
        match next {
            Ok(lease) => deliver(&receiver, lease, &shutdown).await,
            // `next` waits during an outage. It fails only if waiting cannot help.
            Err(error) => {
                tracing::error!(receiver = receiver.name, "cannot use the queue: {error}");
                shutdown.stop();
            }
        }
    }
}

/// Makes one attempt, and tells the queue how it went.
async fn deliver(receiver: &Receiver, lease: Lease<Message>, shutdown: &Shutdown) {
    // `run` cancels the attempt if the lease is lost, because another worker may have it by then.
    let attempt = lease.run(send_when_allowed(&receiver.endpoint, &lease, shutdown)).await;
    let Some(attempt) = attempt.flatten() else {
        // The receiver is not to blame, so this does not use up one of the message's attempts.
        lease.retry_after(Duration::ZERO);
        return;
    };

    let id = lease.id.clone();
    let ordering_key = lease.ordering_key().map(str::to_owned);
    receiver.record(Report { id: id.clone(), ordering_key, attempt: attempt.clone() });

    if attempt.outcome == Outcome::Delivered {
        // A crash just before this line is why a message can arrive twice.
        if let Err(error) = lease.done().await {
            tracing::warn!(receiver = receiver.name, id, "will be sent again: {error}");
        }
    } else {
        tracing::warn!(receiver = receiver.name, id, "an attempt failed: {}", attempt.response);
        lease.fail(attempt.response);
    }
}

/// Waits until the endpoint may get a request, and sends it. Returns `None` at shutdown.
///
/// While the circuit is open, every worker waits here with one message. The rest of the backlog
/// stays untouched in the queue, and does not use up its attempts.
async fn send_when_allowed(
    endpoint: &Endpoint,
    message: &Message,
    shutdown: &Shutdown,
) -> Option<Attempt> {
    loop {
        shutdown.run(endpoint.wait_for_turn()).await?;

        // A request that is cancelled may still arrive, and would then be a duplicate. Shutdown
        // therefore ends the waits at once, but gives a request some time to finish.
        let sent = tokio::select! {
            sent = endpoint.try_send(message) => sent,
            () = grace_period_over(shutdown) => return None,
        };
        match sent {
            Some(attempt) => return Some(attempt),
            None => shutdown.run(endpoint.wait_for_circuit()).await?,
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "the grace period is a timeout")]
async fn grace_period_over(shutdown: &Shutdown) {
    shutdown.stopped().await;
    sleep(REQUEST_GRACE_PERIOD).await;
}
