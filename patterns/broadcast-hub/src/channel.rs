//! A broadcast hub in which one task owns the list of subscribers.
//!
//! Callers send commands to the task, which copies each message into a bounded channel per
//! subscriber. It handles one command at a time, so all subscribers see the same order, and it only
//! uses `try_send`, so a slow subscriber cannot delay it.
//!
//! A sender cannot take a message back out of a channel. A subscriber whose channel is full
//! therefore misses the *newest* messages, and finds out with the next one that fits.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

/// The number of commands that can be queued before callers wait for the hub's task.
const COMMAND_CAPACITY: usize = 64;

/// Sends every message to every subscriber.
///
/// To share a hub, put it in an `Arc`. Dropping the hub closes it, and so does the end of its task
/// (when the runtime shuts down, or a message's destructor panics).
#[derive(Debug)]
pub struct Hub<T> {
    commands: mpsc::Sender<Command<T>>,
    capacity: usize,
}

/// Receives the messages that are published after it was created. Dropping it unsubscribes.
#[derive(Debug)]
pub struct Subscriber<T> {
    deliveries: mpsc::Receiver<Delivery<T>>,
}

enum Command<T> {
    Subscribe(mpsc::Sender<Delivery<T>>),
    Publish(Arc<T>),
    CountSubscribers(oneshot::Sender<usize>),
    Close,
}

struct Delivery<T> {
    missed: u64,
    /// The `Arc` leaves cloning to the subscriber, so that it does not slow down the hub's task.
    message: Arc<T>,
}

impl<T: Send + Sync + 'static> Hub<T> {
    /// Creates a hub whose subscribers can fall `capacity` messages behind without missing any.
    ///
    /// # Panics
    ///
    /// If `capacity` is 0, or if called outside a tokio runtime.
    pub fn new(capacity: usize) -> Self {
        assert!(capacity > 0, "a hub needs a capacity of at least 1");

        let (commands, inbox) = mpsc::channel(COMMAND_CAPACITY);
        tokio::spawn(run_hub(inbox));
        Self { commands, capacity }
    }

    /// Creates a subscriber that receives the messages published after this call.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future leaves no subscription behind.
    pub async fn subscribe(&self) -> Subscriber<T> {
        let (sender, deliveries) = mpsc::channel(self.capacity);
        self.send(Command::Subscribe(sender)).await;
        Subscriber { deliveries }
    }

    /// Sends a message to all subscribers. It may wait for the hub's task, but not for them.
    ///
    /// The message is dropped if the hub is closed or has no subscribers.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, no subscriber receives the message.
    pub async fn publish(&self, message: T) {
        self.send(Command::Publish(Arc::new(message))).await;
    }

    /// Closes the hub. Subscribers receive the messages that are left, and then `None`.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the hub stays open.
    pub async fn close(&self) {
        self.send(Command::Close).await;
    }

    /// Returns the number of subscribers, or 0 if the hub is closed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn subscriber_count(&self) -> usize {
        let (reply, count) = oneshot::channel();
        self.send(Command::CountSubscribers(reply)).await;
        count.await.unwrap_or(0)
    }

    async fn send(&self, command: Command<T>) {
        // Sending fails if the task has ended, and a closed hub ignores commands anyway.
        let _ = self.commands.send(command).await;
    }
}

impl<T> Subscriber<T> {
    /// Waits for the next message and returns `(missed, message)`.
    ///
    /// `missed` is the number of messages that were skipped just before this one because the
    /// subscriber was too slow. Returns `None` once the hub is closed and no message is left.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future loses no message.
    pub async fn recv(&mut self) -> Option<(u64, T)>
    where
        T: Clone,
    {
        let delivery = self.deliveries.recv().await?;
        Some((delivery.missed, T::clone(&delivery.message)))
    }

    /// Returns the number of messages that are waiting for this subscriber.
    pub fn len(&self) -> usize {
        self.deliveries.len()
    }

    /// Returns `true` if no message is waiting for this subscriber.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

async fn run_hub<T>(mut inbox: mpsc::Receiver<Command<T>>) {
    let mut subscriptions: Vec<Subscription<T>> = Vec::new();

    while let Some(command) = inbox.recv().await {
        // This is the one place where subscriptions of dropped subscribers end.
        subscriptions.retain(|subscription| !subscription.sender.is_closed());

        match command {
            Command::Subscribe(sender) => subscriptions.push(Subscription { sender, missed: 0 }),
            Command::Publish(message) => {
                for subscription in &mut subscriptions {
                    subscription.deliver(Arc::clone(&message));
                }
            }
            Command::CountSubscribers(reply) => {
                let _ = reply.send(subscriptions.len());
            }
            Command::Close => break,
        }
    }

    // Dropping its sender ends a subscription. That includes those that are still on their way.
    drop(subscriptions);
    inbox.close();
    while inbox.recv().await.is_some() {}
}

/// The hub's end of a subscriber's channel.
struct Subscription<T> {
    sender: mpsc::Sender<Delivery<T>>,
    /// The number of messages that did not fit since the last one that did.
    missed: u64,
}

impl<T> Subscription<T> {
    fn deliver(&mut self, message: Arc<T>) {
        match self.sender.try_send(Delivery { missed: self.missed, message }) {
            Ok(()) => self.missed = 0,
            Err(_) => self.missed += 1,
        }
    }
}
