//! A message, and the reasons to reject one.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

pub(crate) const MAX_BODY_BYTES: usize = 1 << 20;
pub(crate) const MAX_NAME_BYTES: usize = 300;
/// The ASCII control character that stands for a character that could not be represented.
const SUBSTITUTE: &str = "\x1a";

#[derive(Serialize, Deserialize)]
pub(crate) struct Message {
    pub(crate) topic: String,
    /// Messages with the same topic and idempotency key are delivered only once.
    pub(crate) idempotency_key: String,
    /// Messages with the same ordering key reach each receiver in order.
    pub(crate) ordering_key: Option<String>,
    pub(crate) body: String,
}

#[derive(Debug, Error)]
pub(crate) enum Rejection {
    #[error(
        "the topic and the keys must have 1 to {MAX_NAME_BYTES} bytes and no control characters"
    )]
    InvalidName,
    #[error("the body has more than {MAX_BODY_BYTES} bytes")]
    TooLarge,
    #[error("the body is not JSON: {0}")]
    NotJson(serde_json::Error),
    #[error("no receiver wants this topic")]
    NoReceiver,
    #[error("the idempotency key was already used for a different body")]
    KeyConflict,
    #[error("the store is unavailable: try again with the same idempotency key")]
    Unavailable,
}

impl Message {
    /// Converts whatever a broker or the outbox holds into a message that the store can hold.
    ///
    /// Input that had to be changed for that fails [`Self::validate`], so it is reported as a
    /// failed message instead of being delivered. For that reason, a value that is too long is cut
    /// off just beyond its limit.
    pub(crate) fn from_untrusted(
        topic: &str,
        idempotency_key: &str,
        ordering_key: Option<&str>,
        body: &[u8],
    ) -> Self {
        // PostgreSQL cannot store a NUL, and the replacement character marks invalid UTF-8.
        let storable = |name: &str| {
            let name = name.replace(['\0', char::REPLACEMENT_CHARACTER], SUBSTITUTE);
            name.chars().take(MAX_NAME_BYTES + 1).collect()
        };
        let body = &body[..body.len().min(MAX_BODY_BYTES + 1)];
        let body = match str::from_utf8(body) {
            Ok(text) if !text.contains('\0') => text.to_owned(),
            _ => format!("base64:{}", BASE64_STANDARD.encode(body)),
        };
        Self {
            topic: storable(topic),
            idempotency_key: storable(idempotency_key),
            ordering_key: ordering_key.map(storable),
            body,
        }
    }

    pub(crate) fn validate(&self) -> Result<(), Rejection> {
        let mut names = [&self.topic, &self.idempotency_key].into_iter().chain(&self.ordering_key);
        let is_valid = |name: &String| {
            (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control)
        };
        if !names.all(is_valid) {
            return Err(Rejection::InvalidName);
        }
        if self.body.len() > MAX_BODY_BYTES {
            return Err(Rejection::TooLarge);
        }
        serde_json::from_str::<IgnoredAny>(&self.body).map_err(Rejection::NotJson)?;
        Ok(())
    }

    /// Returns the ID that receivers see. It is the same whenever the message is repeated.
    pub(crate) fn id(&self) -> String {
        format!("msg_{:032x}", hash(&[&self.topic, &self.idempotency_key, &self.body]))
    }

    pub(crate) fn key_hash(&self) -> String {
        format!("{:032x}", hash(&[&self.topic, &self.idempotency_key]))
    }
}

/// Returns an idempotency key for a message that came without one.
pub(crate) fn random_key() -> String {
    format!("{:032x}", fastrand::u128(..))
}

/// Returns a hash that is the same in every process.
pub(crate) fn hash(parts: &[&str]) -> u128 {
    let digest = Sha256::digest(parts.join("\0"));
    u128::from_be_bytes(*digest.first_chunk().expect("SHA-256 has 32 bytes"))
}
