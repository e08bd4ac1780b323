//! Publish/subscribe, which delivers each message to the subscribers of its topic.
//!
//! A [`PubSub`] never waits for a [`Subscriber`]. One that falls behind misses the oldest messages.
//!
//! ```
//! #[tokio::main]
//! async fn main() {
//!     let orders = pub_sub::PubSub::new(100);
//!     let mut europe = orders.subscribe("orders/eu").unwrap();
//!     orders.publish("orders/us", "2 pears");
//!     orders.publish("orders/eu", "3 apples");
//!
//!     let received = europe.recv().await.unwrap();
//!     assert_eq!(received.message.body, "3 apples");
//! }
//! ```
//!
//! [`lock`] is the default variant, and sends a message only to matching subscribers. In
//! [`channel`], each subscriber filters all messages. The feature `redis` adds a variant for
//! several machines.
//!
//! The recipe's page, `patterns/more/pub-sub/README.md`, explains how they work and lists their
//! guarantees and the common mistakes.

// `lock.rs` imports it as `crate::broadcast_hub`.
use ::broadcast_hub;

pub mod channel;
pub mod lock;
#[cfg(feature = "redis")]
#[expect(clippy::disallowed_methods, reason = "no event announces that Redis is back")]
pub mod redis;
mod topic;

#[doc(inline)]
pub use lock::{PubSub, Subscriber};
pub use topic::{InvalidPattern, Message, Received};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
