//! The message types and the syntax of patterns, which all variants share.

use std::sync::Arc;

/// A published message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message<T> {
    /// The topic that the message was published to, such as `orders/eu`.
    pub topic: String,
    /// The value that was published.
    pub body: T,
}

/// A message, and the size of the gap before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received<T> {
    /// How many messages the subscriber lost since the previous one that it received.
    pub missed: u64,
    /// The message, which all its subscribers share.
    pub message: Arc<Message<T>>,
}

/// Returned by `subscribe` if the pattern has a `*` in a place where it is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid pattern `{0}`: `*` must be the whole last segment, as in `orders/*`")]
pub struct InvalidPattern(pub String);

pub(super) fn validate_pattern(pattern: &str) -> Result<(), InvalidPattern> {
    match pattern.split_once('*') {
        None => Ok(()),
        Some((prefix, "")) if prefix.is_empty() || prefix.ends_with('/') => Ok(()),
        Some(_) => Err(InvalidPattern(pattern.to_owned())),
    }
}
