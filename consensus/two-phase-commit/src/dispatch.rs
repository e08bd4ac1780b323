//! The threads that call the participants on behalf of a coordinator.
//!
//! Each participant has its own bounded queues and its own threads, and sending to a queue never
//! blocks. A slow or dead participant therefore delays only the transactions that involve it.
//! The queues are normally short, because of [admission control](super::admission).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};

use super::admission::{Admission, Admitted, Slot};
use super::error::{BoxError, catch_panic};
use super::participant::{Participant, Participants};
use super::protocol::{Abort, Outcome, ParticipantId, TxId};

const QUEUE_CAPACITY: usize = 10_000;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Something that the coordinator must react to.
#[derive(Debug)]
pub(crate) enum Event {
    Replies {
        from: ParticipantId,
        replies: Vec<Reply>,
    },
    /// It is time to call [`Dispatcher::retry`]. This also fires at startup, to drive recovery.
    RetryTimer,
}

/// A participant's answer to a request.
#[derive(Debug)]
pub(crate) enum Reply {
    Yes(TxId),
    No(TxId, String),
    Ack(TxId),
    /// The participant lists this transaction as prepared, and wants to know its outcome.
    InDoubt(TxId),
}

/// The reason why the coordinator aborts a transaction.
#[derive(Debug)]
pub(crate) enum AbortReason {
    /// The prepare requests could not be sent.
    NotSent(String),
    NoVote(ParticipantId, String),
    Timeout,
}

impl AbortReason {
    /// Builds the message that the client receives.
    pub(crate) fn describe(self, abort: &Abort) -> String {
        match self {
            Self::NotSent(message) => message,
            Self::NoVote(id, message) => format!("participant {id} voted no: {message}"),
            Self::Timeout => format!("participants {:?} did not vote in time", abort.not_voted),
        }
    }
}

/// Sends requests to the participants. Dropping it makes the threads exit once they are idle.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    queues: BTreeMap<ParticipantId, Queues>,
    pub(crate) admission: Admission,
    /// Dropping this sender stops the retry timer.
    _stop_timer: Sender<()>,
}

/// The receiving side of a [`Dispatcher`], which is started once the coordinator can take events.
pub(crate) struct Workers {
    workers: Vec<Worker>,
    stop_timer: Receiver<()>,
}

/// The request queues of one participant.
///
/// Decisions have their own queue. In a shared one, a commit could be stuck behind prepare requests
/// that are waiting for the very lock which the commit would release.
#[derive(Debug)]
struct Queues {
    prepares: Sender<Request>,
    decisions: Sender<Request>,
}

/// A call to a participant. Dropping the request releases the slot that it holds.
#[derive(Debug)]
enum Request {
    Prepare(TxId, Admitted),
    Commit { tx: TxId, _slot: Slot },
    Abort(TxId),
    ListInDoubt,
}

/// One thread that takes requests from a queue and calls a participant.
#[derive(Clone)]
struct Worker {
    id: ParticipantId,
    participant: Arc<dyn Participant>,
    requests: Receiver<Request>,
}

impl Dispatcher {
    pub(crate) fn new(participants: Participants) -> (Self, Workers) {
        let mut queues = BTreeMap::new();
        let mut workers = Vec::new();
        let mut capacities = BTreeMap::new();

        for (id, participant) in participants {
            let threads = participant.threads();
            assert!(threads > 0, "participant {id} needs at least one thread");
            assert!(!queues.contains_key(&id), "give each participant its own ID: {id} is taken");

            let capacity = participant.capacity();
            assert!(capacity > 0, "participant {id} needs a capacity of at least one");
            capacities.insert(id, capacity);

            let mut add_queue = || {
                let (sender, requests) = bounded(QUEUE_CAPACITY);
                let worker = Worker { id, participant: Arc::clone(&participant), requests };
                workers.extend(vec![worker; threads]);
                sender
            };
            let decisions = add_queue();
            // A single-threaded participant never waits for a lock, so one queue is enough.
            let prepares = if threads == 1 { decisions.clone() } else { add_queue() };
            queues.insert(id, Queues { prepares, decisions });
        }

        let (stop_sender, stop_receiver) = bounded(0);
        let admission = Admission::new(capacities);
        let dispatcher = Self { queues, admission, _stop_timer: stop_sender };
        (dispatcher, Workers { workers, stop_timer: stop_receiver })
    }

    /// Sends *prepare* to each participant. On an error, the caller must abort the transaction.
    pub(crate) fn send_prepares(&self, tx: TxId, operations: Vec<Admitted>) -> Result<(), String> {
        for operation in operations {
            let id = operation.slot.participant;
            let sent = self.queues[&id].prepares.try_send(Request::Prepare(tx, operation));
            if sent.is_err() {
                return Err(format!("participant {id} is overloaded"));
            }
        }
        Ok(())
    }

    /// Sends *commit* or *abort*. If a queue is full, the message is dropped, and a later
    /// [`retry`](Self::retry) causes it to be sent again.
    pub(crate) fn send_outcome(&self, tx: TxId, outcome: Outcome, to: &BTreeSet<ParticipantId>) {
        for id in to {
            let Some(queues) = self.queues.get(id) else { continue };
            let request = match outcome {
                Outcome::Committed => {
                    let Some(slot) = self.admission.start_commit(tx, *id) else { continue };
                    Request::Commit { tx, _slot: slot }
                }
                Outcome::Aborted => Request::Abort(tx),
            };
            let _ = queues.decisions.try_send(request);
        }
    }

    /// Resends unacknowledged commits, and asks every participant what it still has in doubt.
    pub(crate) fn retry(&self, unacknowledged: &BTreeMap<TxId, BTreeSet<ParticipantId>>) {
        for (tx, participants) in unacknowledged {
            tracing::info!("resending the commit of {tx} to participants {participants:?}");
            self.send_outcome(*tx, Outcome::Committed, participants);
        }
        for queues in self.queues.values() {
            let _ = queues.decisions.try_send(Request::ListInDoubt);
        }
    }
}

impl Workers {
    /// Starts the worker threads and the retry timer, all of which report to `on_event`.
    pub(crate) fn spawn(self, on_event: impl Fn(Event) + Clone + Send + 'static) {
        for worker in self.workers {
            let on_event = on_event.clone();
            thread::spawn(move || worker.run(on_event));
        }

        thread::spawn(move || {
            loop {
                on_event(Event::RetryTimer);
                let wakeup = self.stop_timer.recv_timeout(RETRY_INTERVAL);
                if wakeup != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
        });
    }
}

impl Worker {
    fn run(self, on_event: impl Fn(Event)) {
        let is_only_worker = self.participant.threads() == 1;

        while let Ok(first) = self.requests.recv() {
            let mut batch = vec![first];

            // A lone worker also takes the backlog, so that one `sync` covers the whole batch.
            if is_only_worker {
                let backlog = self.requests.len();
                batch.extend(self.requests.try_iter().take(backlog));
            }

            let mut replies = Vec::new();
            for request in &batch {
                replies.extend(self.call(request));
            }

            let synced = catch_panic(|| self.participant.sync());
            if let Err(error) = synced {
                tracing::error!(%error, "participant {} failed to sync: reopen it", self.id);
                replies = retract(replies, &error);
            }

            // This releases the slots, now that the participant is free for more work.
            drop(batch);
            on_event(Event::Replies { from: self.id, replies });
        }
    }

    /// Handles one request. Apart from `Prepare`, a request that fails is retried by the timer.
    fn call(&self, request: &Request) -> Vec<Reply> {
        let Self { id, participant, .. } = self;
        match *request {
            Request::Prepare(tx, Admitted { ref operation, .. }) => {
                match catch_panic(|| participant.prepare(tx, operation)) {
                    Ok(()) => vec![Reply::Yes(tx)],
                    Err(error) => vec![Reply::No(tx, error.to_string())],
                }
            }
            Request::Commit { tx, .. } => self.decide(tx, Outcome::Committed),
            Request::Abort(tx) => self.decide(tx, Outcome::Aborted),
            Request::ListInDoubt => match catch_panic(|| participant.in_doubt()) {
                Ok(in_doubt) => in_doubt.into_iter().map(Reply::InDoubt).collect(),
                Err(error) => {
                    tracing::warn!(%error, "participant {id} could not list in-doubt transactions");
                    Vec::new()
                }
            },
        }
    }

    fn decide(&self, tx: TxId, outcome: Outcome) -> Vec<Reply> {
        let Self { id, participant, .. } = self;
        match catch_panic(|| participant.decide(tx, outcome)) {
            Ok(()) => vec![Reply::Ack(tx)],
            Err(error) => {
                tracing::warn!(%error, "participant {id} could not finish transaction {tx}");
                Vec::new()
            }
        }
    }
}

/// Corrects a participant's replies after its `sync` has failed.
///
/// Yes votes become no votes and acknowledgements are dropped, because a crash could undo both.
fn retract(replies: Vec<Reply>, error: &BoxError) -> Vec<Reply> {
    let retracted = replies.into_iter().filter_map(|reply| match reply {
        Reply::Yes(tx) => Some(Reply::No(tx, error.to_string())),
        Reply::No(..) | Reply::InDoubt(_) => Some(reply),
        Reply::Ack(_) => None,
    });
    retracted.collect()
}
