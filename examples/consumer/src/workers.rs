//! Processes messages in parallel, and in order per key.
//!
//! Messages wait in a keyed queue, and each running one has a task. There are no long-lived worker
//! tasks: a message starts only while the broker's loop is waiting in [`Workers::next_finished`].
//! So that loop sees a failure before the next message of the same key can start, and to stop, it
//! only has to call [`Workers::next_running`] instead.

use std::sync::Arc;
use std::time::Duration;

use clap::value_parser;
use keyed_queue::{JobGuard, KeyedQueue, Limits};
use tokio::select;
use tokio::task::{JoinError, JoinSet};

use crate::command::{self, Failure};

/// What to run for each message, and the limits.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Settings {
    /// The number of commands that run at the same time.
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u16).range(1..))]
    pub(crate) workers: u16,
    /// The number of messages that may be waiting or running.
    #[arg(long, default_value_t = 1000)]
    pub(crate) capacity: u16,
    /// The seconds after which a command is killed, and counts as failed. At most 120.
    // Kafka expels a member that does not poll for five minutes. A rebalance can wait for one
    // command to free a place in the queue, and then for the others.
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(1..=120))]
    pub(crate) timeout: u64,
    /// The command and its arguments. It gets the body as its input, and the key in $KEY.
    #[arg(last = true)]
    pub(crate) command: Vec<String>,
}

/// A message whose command has ended.
pub(crate) struct Finished<R> {
    pub(crate) receipt: R,
    pub(crate) result: Result<(), Failure>,
}

/// The unfinished messages. `R` is a receipt: what the broker needs to acknowledge a message.
pub(crate) struct Workers<R> {
    settings: Arc<Settings>,
    queue: KeyedQueue<QueueKey, Message<R>>,
    running: JoinSet<Ended<R>>,
    /// The number of messages that were pushed, and not yet returned as finished.
    unfinished: usize,
    /// The number of messages so far that had no key.
    keyless: u64,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum QueueKey {
    Shared(String),
    /// A message without a key has to wait for nothing, so it gets a number of its own.
    Unique(u64),
}

struct Message<R> {
    key: String,
    body: Vec<u8>,
    receipt: R,
}

impl<R: Clone + Send + Sync + 'static> Workers<R> {
    pub(crate) fn new(settings: Settings) -> Self {
        Self {
            queue: empty_queue(&settings),
            settings: Arc::new(settings),
            running: JoinSet::new(),
            unfinished: 0,
            keyless: 0,
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.unfinished == usize::from(self.settings.capacity)
    }

    /// Queues a message behind the others with the same key. It never has to wait.
    ///
    /// # Panics
    ///
    /// If the queue is full. Waiting would deadlock, because only the caller can start messages.
    pub(crate) async fn push(&mut self, key: Option<&[u8]>, body: Vec<u8>, receipt: R) {
        assert!(!self.is_full());
        let key = key.unwrap_or_default().escape_ascii().to_string();
        let queue_key = if key.is_empty() {
            self.keyless += 1;
            QueueKey::Unique(self.keyless)
        } else {
            QueueKey::Shared(key.clone())
        };

        let pushed = self.queue.push(queue_key, Message { key, body, receipt }).await;
        pushed.expect("the queue is never closed, and has no lower limit per key");
        self.unfinished += 1;
    }

    /// Starts messages while there are free workers, until one has finished.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn next_finished(&mut self) -> Finished<R> {
        loop {
            let has_free_worker = self.running.len() < usize::from(self.settings.workers);
            select! {
                Some(joined) = self.running.join_next() => return self.finish(joined),
                Some(job) = self.queue.next(), if has_free_worker => {
                    self.running.spawn(process(Arc::clone(&self.settings), job));
                }
            }
        }
    }

    /// Forgets the messages that have not started. The broker will deliver them again, since they
    /// are never acknowledged.
    pub(crate) fn forget_waiting(&mut self) {
        if !self.running.is_empty() {
            tracing::info!("waiting for {} running commands", self.running.len());
        }
        self.queue = empty_queue(&self.settings);
        self.unfinished = self.running.len();
    }

    /// Waits for the next running message to finish, if there is one, without starting another.
    ///
    /// Acknowledge each at once, because the process may be killed before the last one ends.
    pub(crate) async fn next_running(&mut self) -> Option<Finished<R>> {
        let joined = self.running.join_next().await?;
        Some(self.finish(joined))
    }

    fn finish(&mut self, joined: Result<Ended<R>, JoinError>) -> Finished<R> {
        let (job, result) = joined.expect("running a command does not panic");
        self.unfinished -= 1;
        // Dropping the job makes the next message of its key ready.
        Finished { receipt: job.receipt.clone(), result }
    }
}

/// A job whose command has ended. It is still held, so the next message of its key cannot start.
type Ended<R> = (JobGuard<QueueKey, Message<R>>, Result<(), Failure>);

async fn process<R>(settings: Arc<Settings>, job: JobGuard<QueueKey, Message<R>>) -> Ended<R> {
    let timeout = Duration::from_secs(settings.timeout);
    let result = command::run(&settings.command, &job.key, &job.body, timeout).await;
    (job, result)
}

fn empty_queue<T>(settings: &Settings) -> KeyedQueue<QueueKey, T> {
    // A lower limit per key would reject messages, and a broker cannot hold back a single key.
    let capacity = usize::from(settings.capacity);
    KeyedQueue::new(Limits { total: capacity, per_key: capacity })
}
