//! Solves the exercise `login`: a login that does not block the runtime.
//!
//! The hash is computed on one of tokio's threads for blocking work. Awaiting its handle frees the
//! runtime's thread for the other tasks.

/// Returns whether the password has the hash that is stored for the user.
pub async fn log_in(
    password: String,
    stored_hash: u64,
    hash: impl Fn(&str) -> u64 + Send + 'static,
) -> bool {
    let hashing = tokio::task::spawn_blocking(move || hash(&password));
    hashing.await.expect("hashing has panicked") == stored_hash
}
