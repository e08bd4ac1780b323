//! Solves the exercise `api-client`: one login for concurrent requests.
//!
//! The lock has to be held during the login, so it is tokio's, for which a task waits without
//! blocking its thread. Cancelling a request drops its guard, and the next one logs in instead.

use tokio::sync::Mutex;

#[derive(Default)]
pub struct Client {
    token: Mutex<Option<String>>,
}

impl Client {
    /// Returns the access token, and calls `log_in` if there is none yet.
    pub async fn token(&self, log_in: impl AsyncFn() -> String) -> String {
        let mut token = self.token.lock().await;
        if token.is_none() {
            *token = Some(log_in().await);
        }
        token.clone().expect("it has just been set")
    }
}
