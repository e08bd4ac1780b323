//! A message, as it is stored in a queue.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// One webhook for one receiver.
#[derive(Serialize, Deserialize)]
pub(crate) struct Message {
    version: Version,
    /// The same in every attempt, so that the receiver can discard duplicates.
    pub(crate) id: String,
    /// The JSON that the receiver gets.
    pub(crate) body: String,
}

/// The format of a stored message. One with another version cannot be decoded, so the queue keeps
/// it for a program that can, and the page reports it.
#[derive(Serialize, Deserialize)]
enum Version {
    #[serde(rename = "1")]
    One,
}

impl Message {
    /// Creates a message. The same keys and body always give the same ID.
    ///
    /// The queue ignores a message whose ID it knows. The whole request is part of the ID so that a
    /// sender who reuses an idempotency key by mistake does not silently lose the second message.
    pub(crate) fn new(
        idempotency_key: Option<&str>,
        ordering_key: Option<&str>,
        body: String,
    ) -> Self {
        let id = match idempotency_key {
            Some(key) => hash(key, ordering_key.unwrap_or_default(), &body),
            None => fastrand::u128(..),
        };
        Self { version: Version::One, id: format!("{id:032x}"), body }
    }
}

fn hash(idempotency_key: &str, ordering_key: &str, body: &str) -> u128 {
    // A key comes from an HTTP header, so it cannot contain the line break that ends it here.
    let digest = Sha256::digest(format!("{idempotency_key}\n{ordering_key}\n{body}"));
    u128::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes"))
}
