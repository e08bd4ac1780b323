//! A Bully node whose state is owned by one task and reached through a channel.
//!
//! The task waits for an event or for its deadline, whichever comes first. The algorithm is in the
//! neighboring `core` module.

use scopeguard::defer;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::core::{Core, Message, NodeId, Outgoing, Token};

const INBOX_CAPACITY: usize = 64;

/// A node that takes part in elections until it is dropped.
///
/// Dropping it aborts its task but does not wait for that, so [`leader`](Self::leader) keeps its
/// value a moment longer.
#[derive(Debug)]
pub struct Node {
    inbox: mpsc::Sender<Event>,
    leader: watch::Receiver<Option<Token>>,
    /// Dropping a `JoinSet` aborts its task.
    _task: JoinSet<()>,
}

#[derive(Debug)]
enum Event {
    Message { from: NodeId, message: Message },
    TokenRejected { seen: Token },
}

impl Node {
    /// Spawns a task that drives `core`.
    ///
    /// - `send` passes a message to the network. It may lose the message but must not block.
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
        let (inbox, events) = mpsc::channel(INBOX_CAPACITY);
        let (publisher, leader) = watch::channel(None);
        let mut task = JoinSet::new();
        task.spawn(run(core, events, publisher, send, save));
        Self { inbox, leader, _task: task }
    }

    /// Hands the node a message from a peer, without waiting.
    ///
    /// If the inbox is full, the message is dropped, as it could have been by the network.
    pub fn receive(&self, from: NodeId, message: Message) {
        let _ = self.inbox.try_send(Event::Message { from, message });
    }

    /// Reports that storage has rejected this node's token because it has `seen` a greater one.
    ///
    /// If this node is still the leader, it runs for a greater token. Call this after every
    /// rejection, because an overloaded node may drop the report.
    pub fn token_rejected(&self, seen: Token) {
        let _ = self.inbox.try_send(Event::TokenRejected { seen });
    }

    /// Subscribes to the token of the leader, as far as this node knows it.
    ///
    /// The value is `None` during an election and after the node has stopped. A stopped node also
    /// closes the channel, so `while leader.changed().await.is_ok() {}` waits for it to stop.
    pub fn leader(&self) -> watch::Receiver<Option<Token>> {
        self.leader.clone()
    }
}

async fn run<S: Future<Output = ()>>(
    mut core: Core,
    mut inbox: mpsc::Receiver<Event>,
    leader: watch::Sender<Option<Token>>,
    mut send: impl FnMut(NodeId, Message),
    mut save: impl FnMut(u64) -> S,
) {
    // This also runs if the task panics or is aborted, so a stopped node never appears to lead.
    defer! { leader.send_replace(None); }
    let start = Instant::now();

    loop {
        // Ticking on every iteration keeps a stream of messages from postponing the deadline.
        core.tick(start.elapsed());

        if *leader.borrow() != core.leader() {
            leader.send_replace(core.leader());
        }
        for Outgoing { to, message } in core.take_messages() {
            send(to, message);
        }
        if let Some(epoch) = core.take_epoch_to_save() {
            save(epoch).await;
            core.epoch_saved(start.elapsed(), epoch);
            continue;
        }

        let Ok(event) = timeout_at(start + core.deadline(), inbox.recv()).await else { continue };
        match event {
            Some(Event::Message { from, message }) => core.receive(start.elapsed(), from, message),
            Some(Event::TokenRejected { seen }) => core.token_rejected(start.elapsed(), seen),
            None => return,
        }
    }
}
