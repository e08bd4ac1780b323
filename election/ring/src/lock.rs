//! A node of the ring whose state is shared behind a mutex.
//!
//! The caller of `receive` locks the state and handles the claim or acknowledgment itself. A
//! background task watches the deadline, forwards claims and saves epochs. The algorithm is in the
//! neighboring `core` module.
//!
//! The task releases the mutex before it sends. If `send` calls the next node's `receive` directly,
//! each node would otherwise hold its own mutex while it waits for the next, all around the ring.

use std::sync::Arc;

use parking_lot::Mutex;
use scopeguard::defer;
use tokio::sync::{Notify, watch};
use tokio::task::{JoinSet, coop::consume_budget};
use tokio::time::{Instant, timeout_at};

use super::core::{Core, Message, NodeId, Outgoing, Token};

/// A member of the ring, which forwards claims and runs for leader until it is dropped.
///
/// Dropping it aborts its task but does not wait for that, so [`leader`](Self::leader) keeps its
/// value a moment longer.
#[derive(Debug)]
pub struct Node {
    shared: Arc<Shared>,
    leader: watch::Receiver<Option<Token>>,
    /// Dropping a `JoinSet` aborts its task.
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    core: Mutex<Core>,
    /// Wakes the task after a caller has changed `core`. If the task is busy, `Notify` remembers
    /// the wakeup.
    changed: Notify,
    start: Instant,
}

/// What the task takes from `core` in one critical section.
struct Work {
    leader: Option<Token>,
    messages: Vec<Outgoing>,
    epoch_to_save: Option<u64>,
    deadline: Instant,
}

impl Node {
    /// Spawns a task that drives `core`.
    ///
    /// - `send` passes a message to the network. It may lose the message but must not block. It
    ///   must be able to reach every node of the ring, because crashed successors are skipped.
    /// - `save` must complete only once the epoch is on stable storage, and panic if that fails.
    ///   After a restart, pass the last saved epoch to [`Core::new`].
    ///
    /// If either of them panics, the node stops.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime.
    pub fn start<S: Future<Output = ()> + Send + 'static>(
        core: Core,
        send: impl FnMut(NodeId, Message) + Send + 'static,
        save: impl FnMut(u64) -> S + Send + 'static,
    ) -> Self {
        let core = Mutex::new(core);
        let shared = Arc::new(Shared { core, changed: Notify::new(), start: Instant::now() });
        let (publisher, leader) = watch::channel(None);
        let mut task = JoinSet::new();
        task.spawn(run(Arc::clone(&shared), publisher, send, save));
        Self { shared, leader, _task: task }
    }

    /// Handles a claim or an acknowledgment, without waiting for the disk or the network.
    pub fn receive(&self, from: NodeId, message: Message) {
        self.shared.core.lock().receive(self.shared.start.elapsed(), from, message);
        self.shared.changed.notify_one();
    }

    /// Reports that storage has rejected this node's token because it has `seen` a greater one.
    ///
    /// If this node is still the leader, it sends a greater claim around the ring.
    pub fn token_rejected(&self, seen: Token) {
        self.shared.core.lock().token_rejected(self.shared.start.elapsed(), seen);
        self.shared.changed.notify_one();
    }

    /// Subscribes to the token of the leader, as far as this node knows it.
    ///
    /// The value is `None` during an election and after the node has stopped. A stopped node also
    /// closes the channel, so `while leader.changed().await.is_ok() {}` waits for it to stop.
    pub fn leader(&self) -> watch::Receiver<Option<Token>> {
        self.leader.clone()
    }
}

impl Shared {
    fn tick(&self) -> Work {
        let mut core = self.core.lock();
        core.tick(self.start.elapsed());
        Work {
            leader: core.leader(),
            messages: core.take_messages(),
            epoch_to_save: core.take_epoch_to_save(),
            deadline: self.start + core.deadline(),
        }
    }
}

async fn run<S: Future<Output = ()>>(
    shared: Arc<Shared>,
    leader: watch::Sender<Option<Token>>,
    mut send: impl FnMut(NodeId, Message),
    mut save: impl FnMut(u64) -> S,
) {
    // This also runs if the task panics or is aborted, so a stopped node never appears to lead.
    defer! { leader.send_replace(None); }

    loop {
        // Under a flood of claims `notified` is always ready, and this task would never yield.
        consume_budget().await;
        let work = shared.tick();

        if *leader.borrow() != work.leader {
            leader.send_replace(work.leader);
        }
        for Outgoing { to, message } in work.messages {
            send(to, message);
        }
        // Our claim has circled the ring. We announce that we have won once the epoch is on disk.
        if let Some(epoch) = work.epoch_to_save {
            save(epoch).await;
            shared.core.lock().epoch_saved(shared.start.elapsed(), epoch);
            continue;
        }

        let _ = timeout_at(work.deadline, shared.changed.notified()).await;
    }
}
