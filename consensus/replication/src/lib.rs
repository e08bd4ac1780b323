//! Primary-replica replication, in which one node accepts all writes and copies them to the others.
//!
//! A [`Node`] does no I/O, so you deliver each [`Message`]. [`Node::ack_count`] tells you how many
//! replicas have a write.
//!
//! ```
//! use replication::Node;
//!
//! let mut primary = Node::new(1);
//! let mut replica = Node::new(2);
//! let epoch = 1;
//! primary.promote(epoch, [1, 2]).unwrap();
//! primary.write("price = 7").unwrap();
//!
//! for (_to, message) in primary.take_messages() {
//!     replica.receive(1, message);
//! }
//! assert_eq!(replica.log(), primary.log());
//! ```
//!
//! The recipe's page, `consensus/replication/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

pub mod node;

#[doc(inline)]
pub use node::{Entry, Epoch, Message, NoPrimary, Node, NodeId, NotPrimary, Progress, StaleEpoch};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
