//! A server runs all its tasks on one thread. Hashing a password takes 200 ms of CPU time on
//! purpose, and whenever a user logs in, all other requests stall for that long.
//!
//! Fix `log_in`, so that the other requests continue. If `hash` panics, `log_in` must panic too or
//! return `false`. The future must be `Send`, and must wait without polling in a loop or blocking
//! its thread.

/// Returns whether the password has the hash that is stored for the user.
pub async fn log_in(
    password: String,
    stored_hash: u64,
    hash: impl Fn(&str) -> u64 + Send + 'static,
) -> bool {
    let hashing = async move { hash(&password) };
    hashing.await == stored_hash
}
