//! Publish/subscribe with a map from patterns to broadcast hubs, behind a mutex.
//!
//! A pattern has a hub for as long as it has subscribers. Publishing looks up the few patterns that
//! can match the topic, releases the lock, and then sends to their hubs. It works on its own list
//! of hubs, so subscribing and unsubscribing cannot interfere with a delivery.

use std::collections::HashMap;
use std::iter::once;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::topic::validate_pattern;
pub use super::topic::{InvalidPattern, Message, Received};
use crate::broadcast_hub::{self, Hub};

/// Delivers messages to the subscribers of their topic.
///
/// Clones share the same subscribers. Dropping the last clone ends all subscriptions.
#[derive(Debug)]
pub struct PubSub<T> {
    capacity: usize,
    routes: Arc<Routes<T>>,
}

/// Receives the messages that match a pattern. Dropping it unsubscribes.
#[derive(Debug)]
pub struct Subscriber<T> {
    pattern: String,
    /// A weak reference, so that dropping the last `PubSub` drops the hubs, which closes them.
    routes: Weak<Routes<T>>,
    messages: broadcast_hub::Subscriber<Arc<Message<T>>>,
}

type Routes<T> = Mutex<HashMap<String, Route<T>>>;

#[derive(Debug)]
struct Route<T> {
    hub: Hub<Arc<Message<T>>>,
    /// Counted under the map's lock, so that exactly one subscriber sees that it is the last.
    subscribers: usize,
}

impl<T> PubSub<T> {
    /// Creates a `PubSub` whose subscribers can fall `capacity` matching messages behind.
    ///
    /// # Panics
    ///
    /// If `capacity` is 0, because no message would ever be delivered.
    #[track_caller]
    pub fn new(capacity: usize) -> Self {
        assert!(capacity > 0, "a `PubSub` needs a capacity of at least 1");
        Self { capacity, routes: Arc::default() }
    }

    /// Subscribes to one topic, to all topics with a prefix (`orders/*`), or to all topics (`*`).
    ///
    /// # Errors
    ///
    /// If the pattern has a `*` anywhere else.
    pub fn subscribe(&self, pattern: &str) -> Result<Subscriber<T>, InvalidPattern> {
        validate_pattern(pattern)?;

        let mut routes = self.routes.lock();
        let new_route = || Route { hub: Hub::new(self.capacity), subscribers: 0 };
        let route = routes.entry(pattern.to_owned()).or_insert_with(new_route);
        route.subscribers += 1;

        Ok(Subscriber {
            pattern: pattern.to_owned(),
            routes: Arc::downgrade(&self.routes),
            messages: route.hub.subscribe(),
        })
    }

    /// Sends a message to the subscribers of `topic` without waiting for any of them.
    ///
    /// The time grows with the square of the number of `/` in the topic, and other calls wait
    /// meanwhile. So you must limit the length of topics that clients choose.
    pub fn publish(&self, topic: &str, body: T) {
        let routes = self.routes.lock();
        let matching = matching_patterns(topic).filter_map(|pattern| routes.get(&pattern));
        let hubs: Vec<_> = matching.map(|route| route.hub.clone()).collect();
        drop(routes);

        let message = Arc::new(Message { topic: topic.to_owned(), body });
        for hub in hubs {
            hub.publish(Arc::clone(&message));
        }
    }
}

// Deriving `Clone` would require `T: Clone`.
impl<T> Clone for PubSub<T> {
    fn clone(&self) -> Self {
        Self { capacity: self.capacity, routes: Arc::clone(&self.routes) }
    }
}

impl<T> Subscriber<T> {
    /// Waits for the next matching message.
    ///
    /// [`Received::missed`] is the number of matching messages that were skipped just before this
    /// one because the subscriber was too slow. Returns `None` once the last `PubSub` has been
    /// dropped and no message is left.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future loses no message.
    pub async fn recv(&mut self) -> Option<Received<T>> {
        let broadcast_hub::Received { missed, message } = self.messages.recv().await?;
        Some(Received { missed, message })
    }
}

impl<T> Drop for Subscriber<T> {
    fn drop(&mut self) {
        let Some(routes) = self.routes.upgrade() else { return };
        let mut routes = routes.lock();
        let route = routes.get_mut(&self.pattern).expect("a route outlives its subscribers");
        route.subscribers -= 1;

        if route.subscribers == 0 {
            let unused = routes.remove(&self.pattern);
            // Closing a hub wakes tasks, so it happens after the lock is released.
            drop(routes);
            drop(unused);
        }
    }
}

/// Returns every pattern that matches `topic`. For `a/b` these are `*`, `a/*` and `a/b`.
///
/// They are built one at a time, because together they can be far longer than the topic.
fn matching_patterns(topic: &str) -> impl Iterator<Item = String> {
    let prefixes = topic.match_indices('/').map(|(slash, _)| &topic[..=slash]);
    let wildcards = once("").chain(prefixes).map(|prefix| format!("{prefix}*"));

    // A topic such as `a/*` is the same as its last wildcard, and must not be delivered twice.
    wildcards.filter(move |wildcard| wildcard != topic).chain(once(topic.to_owned()))
}
